"""Whichever call to S3 fails, ``restore --from`` restores the right data or nothing.

test_unreliable_aws.py covers the restore's other calls, and the import from a cluster.
"""

import gzip
from pathlib import Path
from unittest.mock import Mock

import pytest
from botocore.exceptions import BotoCoreError, ConnectionClosedError

from etcd_aws.errors import CommandError
from tests.fakes.fake_session import aws_error
from tests.support.transfer_stack import TransferStack, snapshot_of
from tests.unit.command.unreliable_aws import UnreliableAws

DATA = snapshot_of("users")


class StackWithUnreliableS3(TransferStack):
    """The cluster ``orders`` and the sources of imports. One of the command's calls to S3 has a fault."""

    region_name = "eu-west-1"

    def __init__(self, monkeypatch, faulty_call=None, fault=None):
        super().__init__(monkeypatch)
        self.aws = UnreliableAws(self, faulty_call, fault)
        self.add("users", "hourly.db", snapshot_of("older"), {"owner": "users"})
        self.add("users", "hourly.db", DATA, {"owner": "users"})
        self.add("archives", "old.db.gz", gzip.compress(DATA))
        self.add("shared", "hourly.db", DATA, {"owner": "users"})
        self.add("shared", "hourly.db", snapshot_of("test"), {"owner": "test"})

    def client(self, service, **_options):
        return self.aws if service == "s3" else self

    def __getattr__(self, operation):
        return getattr(self.s3, operation)


def with_each_fault(calls, monkeypatch):
    assert calls
    for call in calls:
        for fault in call.faults:
            yield StackWithUnreliableS3(monkeypatch, call, fault)


@pytest.mark.parametrize("source", ["old.db", "s3://users", "s3://users/hourly.db", "s3://archives/old.db.gz"])
def test_an_import_that_fails_leaves_the_cluster_alone_and_can_be_repeated(source, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    Path("old.db").write_bytes(DATA)
    reliable = StackWithUnreliableS3(monkeypatch)
    reliable.restore(source=source)

    for stack in with_each_fault(reliable.aws.calls, monkeypatch):
        with pytest.raises((CommandError, BotoCoreError), match=r"InternalFailure|Connection was closed"):
            stack.restore(source=source)
        assert not stack.changes

        stack.restore(source=source)
        assert stack.restored == reliable.restored
        assert [stored.key for stored in stack.s3.objects["orders"]] == ["assembled.db", "imported.db"]


def test_a_failed_call_does_not_hide_that_several_clusters_share_a_bucket(monkeypatch):
    reliable = StackWithUnreliableS3(monkeypatch)
    assert reliable.refuses("several clusters", source="s3://shared")

    for stack in with_each_fault(reliable.aws.calls, monkeypatch):
        assert stack.refuses("nothing was changed, because s3://shared cannot be read", source="s3://shared")


def test_after_a_closed_connection_to_the_source_the_error_says_that_nothing_was_changed(monkeypatch):
    stack = StackWithUnreliableS3(monkeypatch)
    stack.head_object = Mock(side_effect=ConnectionClosedError(endpoint_url="s3"))

    assert stack.refuses("nothing was changed", source="s3://users")


def fail_for_the_older_snapshot(stack, bucket, status):
    older, _ = stack.s3.objects[bucket]

    def head_object(**request):
        if request.get("VersionId") == older.version:
            raise aws_error(str(status), status)  # a response to HEAD has no body, and so no other code
        return stack.s3.head_object(**request)

    stack.head_object = head_object


@pytest.mark.parametrize("status", [403, 404])
def test_an_older_snapshot_that_is_denied_or_has_expired_does_not_stop_an_import(monkeypatch, capsys, status):
    stack = StackWithUnreliableS3(monkeypatch)
    fail_for_the_older_snapshot(stack, "users", status)

    stack.restore(source="s3://users")
    assert stack.restored == DATA
    assert ("other clusters may share" in capsys.readouterr().err) == (status == 403)


def test_an_unexplained_error_does_not_hide_that_several_clusters_share_a_bucket(monkeypatch):
    stack = StackWithUnreliableS3(monkeypatch)
    fail_for_the_older_snapshot(stack, "shared", 400)

    assert stack.refuses("nothing was changed", source="s3://shared")
