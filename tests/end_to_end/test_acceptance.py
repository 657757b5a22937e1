"""Runs ``make acceptance`` against the lab instead of an AWS account."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from acceptance.names import CLUSTER, STACK
from acceptance.settings import NONEXISTENT_ETCD
from lab import Lab
from lab.deployment import aws_environment, function_platform
from lab.paths import HOME, ROOT
from tests.end_to_end import session_manager
from tests.support.aws_cli import aws_cli
from tests.support.lab_harness import TIMEOUTS

pytestmark = [pytest.mark.end_to_end, pytest.mark.real_etcd, pytest.mark.timeout(3000)]


def test_all_steps_pass_and_nothing_is_left(tmp_path: Path) -> None:
    with Lab(tmp_path, etcds={NONEXISTENT_ETCD["etcd:etcd_version"]: Path("/bin/false")}) as lab:
        lab.control.tell("/pace", terminate_s=2)  # so that the program can see it
        lab.control.tell("/alarms")
        settings = {
            **TIMEOUTS,  # the program itself runs etcd-aws init --production
            **function_platform(),
            "etcd:vpc_cidr": lab.state.cidr,
            "etcd:dns_zone_name": "",  # functions in the lab do not use its DNS
            "etcd:join_timeout_s": "40",
            "etcd:unresponsive_grace_s": "60",
        }
        stand_ins = session_manager.install(tmp_path / "bin", aws_cli() / "aws")
        programs = (Path(sys.executable).parent, stand_ins, os.environ["PATH"])
        (tmp_path / "bin" / "etcdctl").symlink_to(Path(lab.state.etcd).with_name("etcdctl"))
        path = os.pathsep.join(map(str, programs))
        done = subprocess.run(
            [sys.executable, "-m", "acceptance", "--yes", *(f"-c{name}={value}" for name, value in settings.items())],
            cwd=ROOT,
            env=os.environ | aws_environment(lab.state.aws_endpoint) | {"HOME": str(HOME), "PATH": path, "CI": "true"},
            check=False,
            stdout=subprocess.PIPE,
            text=True,
        )
        assert done.returncode == 0, done.stdout
        assert "skipped" not in done.stdout.rpartition("Deploy three members")[2]
        assert "NOT TRIED" not in done.stdout
        assert "3 of 3 old instances are left" in done.stdout, "the rollback removed voters"
        assert not [each for each in lab.client("s3").list_buckets()["Buckets"] if CLUSTER in each["Name"]]
        assert not lab.client("ssm").get_parameters_by_path(Path="/etcd-aws-cluster", Recursive=True)["Parameters"]
        logs = lab.client("logs").describe_log_groups(logGroupNamePattern=f"cloudformation/{STACK}")
        assert not logs["logGroups"]
