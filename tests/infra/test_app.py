"""The messages of app.py.

Also tests infra/etcd_aws_cdk/settings/cdk_json.py.
"""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from lab.paths import ROOT


@pytest.mark.parametrize(
    ("context", "expected"),
    [
        ({"etcd:size": "4"}, "etcd:size: got '4', expected one of 1, 3, 5, 7, 9"),
        ({"etcd:vpc_id": "vpc-12345678"}, "etcd:vpc_id: got 'vpc-12345678', expected AWS credentials"),
    ],
)
def test_the_app_exits_with_a_message_and_creates_nothing(
    tmp_path: Path, context: dict[str, str], expected: str
) -> None:
    unknown = dict.fromkeys(("CDK_DEFAULT_ACCOUNT", "CDK_DEFAULT_REGION"), "")
    done = subprocess.run(
        [sys.executable, "app.py"],
        cwd=ROOT,
        env={**os.environ, **unknown, "CDK_OUTDIR": str(tmp_path), "CDK_CONTEXT_JSON": json.dumps(context)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 1
    assert done.stderr.splitlines()[-1].startswith(expected)
    assert not list(tmp_path.iterdir())


def test_the_app_warns_of_settings_that_cdk_ignores(tmp_path: Path) -> None:
    (tmp_path / "cdk.json").write_text('{"etcd:size": 5, "context": {"etcd:auth": false, "etcd:auth": true}}')
    context = {"etcd:vpc_id": "vpc-12345678", "author": "us"}  # without an account, the VPC ends the app early
    variables = {"CDK_DEFAULT_ACCOUNT": "", "CDK_OUTDIR": str(tmp_path), "CDK_CONTEXT_JSON": json.dumps(context)}

    done = subprocess.run(
        [sys.executable, ROOT / "app.py"],
        cwd=tmp_path,
        env={**os.environ, **variables},
        capture_output=True,
        text=True,
        check=False,
    )

    assert "Warning: author is not a setting" in done.stderr
    assert "Warning: etcd:auth is in cdk.json twice" in done.stderr
    assert "Warning: etcd:size has no effect" in done.stderr
