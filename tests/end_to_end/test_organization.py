"""Backups under a company's policies. The tests run in the order written.

test_strictest_account.py also deploys under the policy for uploads, with etcd's archive and without a KMS key.
"""

import json
import os
from base64 import b64encode

import pytest
from botocore.exceptions import ClientError

from etcd_aws_cluster.api.snapshots import ASSEMBLED, FINAL, IMPORTED, MANUAL
from lab import Lab
from lab.deployment import ACCOUNT
from lab.kv import Kv
from lab.settings import OPERATOR_ROLE
from tests.support.guardrails import ENCRYPTION_HEADER_REQUIRED, READ_DEFAULT_ENCRYPTION, narrow_boundary
from tests.support.key_policy import DOCUMENTED
from tests.support.lab_harness import SETTINGS, SETTLE_S, next_moment, store_changes, wait_for_first_snapshot
from tests.support.real_etcd import REQUEST_TIMEOUTS_S

pytestmark = [pytest.mark.end_to_end, pytest.mark.real_etcd, pytest.mark.timeout(900)]

LARGE_VALUES = {f"/large/{number}": os.urandom(500_000).hex() for number in range(18)}
"""The backup function uploads more than 16 MiB in parts."""


@pytest.fixture(scope="module")
def empty_lab(tmp_path_factory):
    with Lab(tmp_path_factory.mktemp("organization")) as lab:
        yield lab


@pytest.fixture(scope="module")
def kms_key(empty_lab):
    policy = json.dumps({"Version": "2012-10-17", "Statement": DOCUMENTED}).replace("111122223333", ACCOUNT)
    return empty_lab.client("kms").create_key(Policy=policy)["KeyMetadata"]["Arn"]


@pytest.fixture(scope="module")
def lab(empty_lab, kms_key):
    lab = empty_lab
    lab.control.tell("/account", guardrail=narrow_boundary())
    lab.hold_backup_schedules()  # the tests start each run themselves
    lab.deploy(SETTINGS | {"etcd:kms_key": kms_key, "etcd:size": "1"})  # the size does not affect uploads
    lab.wait_in_service(1, SETTLE_S)
    lab.run_now(SETTLE_S)  # this run enables authentication, unless an earlier one has
    return lab


def back_up_import_stop_and_start(lab, file):
    """Take the data through each kind of upload, with one write that only the continuous backup has."""
    lab.etcd_aws("backup")
    store_changes(lab)
    lab.etcdctl.run("put", "/order", file.name)
    store_changes(lab)
    lab.etcd_aws("backup", "--out", str(file), "--at", next_moment(lab))

    lab.etcdctl.run("del", "--prefix", "/")
    lab.etcd_aws("restore", "--from", str(file), "--yes")
    file.unlink()
    lab.etcd_aws("stop", "--yes")
    lab.etcd_aws("start")

    assert lab.etcdctl.run("get", "/order", "--print-value-only").strip() == file.name
    wait_for_first_snapshot(lab)


def test_no_role_reads_the_default_encryption_unless_an_upload_is_denied(lab, tmp_path):
    back_up_import_stop_and_start(lab, tmp_path / "boundary.db")

    calls = lab.control.permissions()
    assert [call for call in calls if call["action"] == READ_DEFAULT_ENCRYPTION or not call["allowed"]] == []


def test_the_backup_command_shows_the_denied_upload_if_the_boundary_prevents_the_retry(lab):
    _, denial = ENCRYPTION_HEADER_REQUIRED
    lab.control.tell("/account", guardrail=[*narrow_boundary(), denial])

    result = lab.try_etcd_aws("backup")

    assert result.returncode == 2
    assert "AccessDenied" in result.stderr
    assert "s3:PutObject" in result.stderr


def test_the_data_is_intact_if_every_role_is_denied_uploads_without_the_header(lab, tmp_path):
    lab.control.tell("/account", guardrail=ENCRYPTION_HEADER_REQUIRED)
    operator_s3 = lab.client("s3", role_arn=f"arn:aws:iam::{ACCOUNT}:role/{OPERATOR_ROLE}")
    with pytest.raises(ClientError, match="AccessDenied"):
        operator_s3.put_object(Bucket=lab.backup_bucket(), Key="plain", Body=b"data")
    with Kv(lab.tls, timeout_s=REQUEST_TIMEOUTS_S) as kv:
        for key, value in LARGE_VALUES.items():
            request = {"key": b64encode(key.encode()).decode(), "value": b64encode(value.encode()).decode()}
            kv.post(lab.client_urls()[0], "/v3/kv/put", request)

    back_up_import_stop_and_start(lab, tmp_path / "header.db")

    words = lab.etcdctl.run("get", "--prefix", "/large/").split()
    restored = dict(zip(words[::2], words[1::2], strict=True))
    assert [key for key, value in LARGE_VALUES.items() if restored.get(key) != value] == []
    for kind in (MANUAL, ASSEMBLED, IMPORTED, FINAL):
        etag = operator_s3.head_object(Bucket=lab.backup_bucket(), Key=kind)["ETag"]
        assert "-" in etag, f"{kind} was not uploaded in parts"


def test_every_snapshot_and_every_change_has_the_clusters_key(lab, kms_key):
    s3 = lab.client("s3", role_arn=f"arn:aws:iam::{ACCOUNT}:role/{OPERATOR_ROLE}")
    buckets = [bucket["Name"] for bucket in s3.list_buckets()["Buckets"] if "backupsbucket" in bucket["Name"]]
    assert len(buckets) == 2

    for bucket in buckets:
        versions = s3.list_object_versions(Bucket=bucket)["Versions"]
        heads = [s3.head_object(Bucket=bucket, Key=entry["Key"], VersionId=entry["VersionId"]) for entry in versions]
        assert {head.get("SSEKMSKeyId") for head in heads} == {kms_key}
