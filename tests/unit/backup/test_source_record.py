"""Whether there is a cluster to take snapshots of."""

import time
from dataclasses import replace

import pytest

from etcd_aws_cluster.backup.source import existing_record
from etcd_aws_cluster.core.errors import RecordError
from etcd_aws_cluster.core.stored.record import ClusterRecord
from tests.builders import a_member, a_record
from tests.fakes.fake_store import FakeStore


def stored(state: str, minutes: int) -> FakeStore:
    """Return a store with the record of a cluster that began some minutes ago."""
    store = FakeStore()
    record = replace(a_record([a_member(1)], state=state), created_at=int(time.time()) - 60 * minutes)
    store.parameters["record"] = record.to_json()
    return store


@pytest.mark.parametrize(("state", "is_there"), [("existing", True), ("new", False), ("retired", False)])
def test_only_a_cluster_that_has_formed_has_data(state: str, is_there: bool) -> None:  # noqa: FBT001
    assert isinstance(existing_record(stored(state, minutes=5)), ClusterRecord) is is_there


def test_a_cluster_that_has_been_forming_for_an_hour_is_an_error() -> None:
    """Somebody may have deleted the record of one that exists. With no backup published, an alarm fires."""
    assert existing_record(stored("retired", minutes=90)) is None
    with pytest.raises(RecordError, match="etcd-aws repair-record"):
        existing_record(stored("new", minutes=90))
