"""A first deployment that cannot work fails before instances launch, reports the cause, and rolls back."""

from __future__ import annotations

from pathlib import Path

import pytest

from benchmarks.first_deployment import REASONS, Reason, fail
from lab import Lab
from tests.support.lab_harness import SETTINGS

pytestmark = [pytest.mark.end_to_end, pytest.mark.timeout(600)]


def test_a_missing_secret_is_named_and_no_bucket_is_left(tmp_path: Path) -> None:
    with Lab(tmp_path) as lab:
        _, message = fail(Reason({**SETTINGS, **REASONS["secret"].settings}), lab)
        assert not [each for each in lab.client("s3").list_buckets()["Buckets"] if "etcd-aws-cluster" in each["Name"]]
    assert "secret:etcd/user failed: ResourceNotFoundException" in message
