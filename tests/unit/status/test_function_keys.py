"""The status function sends each key that ``api/payloads.py`` declares.

mypy does not notice a missing ``NotRequired`` key. The command would take it for an earlier release, and use a default.
"""

from unittest.mock import Mock

from etcd_aws_cluster.api import payloads
from etcd_aws_cluster.status.backups import last_backup, report_changes
from tests.support.wired_functions import WiredFunctions

TIME = "2026-12-17T03:00:00+00:00"


def missing_keys(report, report_type):
    return report_type.__annotations__.keys() - report.keys()


def test_the_status_has_each_declared_key(monkeypatch):
    status = WiredFunctions(monkeypatch).status()

    assert status.keys() == payloads.Status.__annotations__.keys()
    assert not missing_keys(status["members"][0], payloads.MemberRow)
    assert not missing_keys(status["instances"][0], payloads.InstanceRow)
    # tests/unit/aws/test_autoscaling.py has a failed launch.
    assert missing_keys(status["group"], payloads.GroupReport) == {"launch_failed_at"}


def test_the_report_of_the_snapshots_has_each_declared_key():
    snapshot = {"time": TIME, "key": "hourly.db", "version": "1", "bytes": 1}

    report = last_backup(lambda: (snapshot, snapshot))

    # test_backups.py has the keys that name the bucket.
    assert missing_keys(report, payloads.BackupReport) == {"bucket", "bucket_without_versioning"}


def test_the_report_of_the_continuous_backup_has_each_declared_key():
    bucket = Mock()
    bucket.read_state.return_value = {"doubts": [{"found_at": TIME, "reason": "a key differs", "objects": []}]}

    report = report_changes(bucket, reports=Mock(), record=None, snapshot=None)

    assert not missing_keys(report, payloads.ContinuousBackupReport)
    assert not missing_keys(report["doubts"][0], payloads.FailedVerification)
