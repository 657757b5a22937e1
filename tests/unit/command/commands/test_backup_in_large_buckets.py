"""A list that is too long for Lambda is cut, and a restore does not depend on the bucket's other objects."""

import json
from argparse import Namespace
from unittest.mock import Mock

import pytest

from etcd_aws.commands.backup import backup
from etcd_aws_cluster.backup import listing
from etcd_aws_cluster.backup.continuous.restore_points import RestorePoints
from etcd_aws_cluster.backup.restores import Restores
from tests.support.transfer_stack import TransferStack, snapshot_of

LIMIT_BYTES = 5000
MANY = 200


@pytest.fixture
def stack(monkeypatch):
    """The oldest objects are an upload and one of the cluster's snapshots."""
    monkeypatch.setattr(listing, "_MAX_RESPONSE_BYTES", LIMIT_BYTES)
    stack = TransferStack(monkeypatch)
    stack.upload = stack.add("orders", "migration/old-cluster", snapshot_of("upload"))
    stack.add("orders", "daily.db", snapshot_of("daily"), {"owner": "orders"})
    return stack


def add_other_objects(stack):
    for number in range(MANY):
        stack.add("orders", f"postgres/wal/{number}", b"x")


def add_snapshots(stack):
    for _ in range(MANY):
        stack.add("orders", "manual.db", b"x", {"owner": "orders"})


def list_as_json(stack, capsys):
    """Return the listed snapshots, and the warnings."""
    backup.run(stack, Namespace(cluster="orders", out=None, at=None, list=True, output="json", clock=stack.clock))
    printed = capsys.readouterr()
    return json.loads(printed.out), printed.err


def test_a_list_that_fits_is_whole(stack, capsys):
    listed, warnings = list_as_json(stack, capsys)
    assert ([snapshot["key"] for snapshot in listed], warnings) == (["daily.db", "migration/old-cluster"], "")


@pytest.mark.parametrize(
    ("fill", "oldest_key"), [(add_other_objects, "daily.db"), (add_snapshots, "migration/old-cluster")]
)
def test_a_cut_list_says_so_and_has_both_snapshots_and_uploads(stack, capsys, fill, oldest_key):
    fill(stack)
    listed, warnings = list_as_json(stack, capsys)

    assert listed[0]["version"] == stack.s3.objects["orders"][-1].version
    assert listed[-1]["key"] == oldest_key
    assert f"The list is cut, because it is too long for Lambda: {MANY + 2 - len(listed)} older" in warnings
    assert len(json.dumps(listed)) <= LIMIT_BYTES


def test_the_list_for_other_commands_is_cut_too(stack):
    add_other_objects(stack)
    listed = Restores(stack.backups(), points=None, inspector=None).list()
    assert len(json.dumps(listed)) <= LIMIT_BYTES
    assert listed[-1]["key"] == "daily.db"


def test_an_upload_beyond_the_cut_is_restored_by_its_name(stack, capsys):
    add_other_objects(stack)
    listed, _ = list_as_json(stack, capsys)
    assert stack.upload.key not in {snapshot["key"] for snapshot in listed}

    stack.restore(f"{stack.upload.key}@{stack.upload.stored_at.isoformat()}")
    assert stack.restored == snapshot_of("upload")


def test_the_latest_snapshot_is_found_without_a_request_for_other_objects(stack):
    add_other_objects(stack)
    stack.s3.page_size = 1
    stack.s3.head_object = Mock(wraps=stack.s3.head_object)

    stack.restore()

    assert stack.restored == snapshot_of("daily")
    assert {call.kwargs["Key"] for call in stack.s3.head_object.mock_calls} == {"daily.db"}
    assert stack.s3.listed_pages < MANY


def test_a_copy_under_another_key_is_listed_as_an_upload_and_restored_only_by_its_name(stack, capsys):
    """S3 copies the metadata too. But a copy has the time of the copying, so it would pass for newer data."""
    copy = stack.add("orders", "kept/january.db", snapshot_of("january"), {"owner": "orders"})
    listed, _ = list_as_json(stack, capsys)
    assert (listed[0]["key"], listed[0]["origin"]) == (copy.key, "an upload")

    points = RestorePoints(stack.backups(), None)
    selection = {"until": copy.stored_at.timestamp()}
    assert points.select(selection).base.snapshot["key"] == "daily.db"
    assert points.select(selection | {"key": copy.key}).base.snapshot["key"] == copy.key


def test_in_a_bucket_with_only_uploads_a_restore_suggests_one(stack):
    del stack.s3.objects["orders"][1]
    assert stack.refuses("pass its name, such as migration/old-cluster@")
