"""A verification that crashes does not make a disaster worse."""

import io
import json

import boto3.session
import pytest
from botocore.exceptions import ReadTimeoutError

from etcd_aws.client.backups import BackupClient, RestorePoint, Snapshot
from etcd_aws.client.functions import Function
from etcd_aws.console import Consent
from etcd_aws.errors import CommandError
from etcd_aws_cluster.core.errors import AwsError
from tests.fakes.fake_clock import FakeClock

SNAPSHOT = Snapshot("2026-01-17T03:00:00+00:00", "hourly.db", "v1", 1)
POINT = RestorePoint(SNAPSHOT, SNAPSHOT.time, revision=9)
FORCE = Consent("orders", ask=False, force=True)


@pytest.fixture
def verify(monkeypatch):
    """Verifies the restore point with a function that fails with this error type, or does not respond."""

    def run(error_type, consent):
        def invoke(_function, _event):
            if error_type is None:
                raise ReadTimeoutError(endpoint_url="lambda")
            error = {"errorType": error_type, "errorMessage": "the reason"}
            return {"FunctionError": "Unhandled", "Payload": io.StringIO(json.dumps(error))}

        monkeypatch.setattr(Function, "_invoke", invoke)
        session = boto3.session.Session("key", "secret", region_name="eu-west-1")
        return BackupClient(session, "orders", FakeClock()).verified(POINT, consent)

    return run


@pytest.mark.parametrize("error_type", ["Sandbox.Timedout", "Runtime.OutOfMemory", None])
def test_only_force_skips_a_verification_that_crashes(verify, error_type):
    with pytest.raises(CommandError, match=r"nothing was changed.*add --force"):
        verify(error_type, Consent("orders", ask=False))

    snapshot, inspection = verify(error_type, FORCE)

    assert snapshot == SNAPSHOT
    assert "did not finish" in inspection["skipped"][0]
    assert inspection["revision"] > POINT.revision


def test_an_operator_sees_the_reason_for_the_crash_and_is_prompted(verify, monkeypatch, capsys):
    monkeypatch.setattr("builtins.input", lambda _question: "no")
    with pytest.raises(CommandError, match="nothing was changed"):
        verify("Runtime.OutOfMemory", Consent("orders", ask=True))
    assert "did not finish: etcd-backup-orders failed: the reason" in capsys.readouterr().out


def test_force_does_not_restore_a_snapshot_that_cannot_be_read(verify):
    with pytest.raises(CommandError, match="failed: the reason"):
        verify(AwsError.__name__, FORCE)
