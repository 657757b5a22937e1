"""When the controller compares the members' data."""

from dataclasses import replace

from etcd_aws_cluster.core.facts.model import DataHash
from tests.support.operations import with_compared_data
from tests.world import formed


def test_members_compare_their_data_once_and_not_in_each_run() -> None:
    world = with_compared_data()
    hash_data, asked = world.etcd.hash_data, []

    def counting(endpoint: str, revision: int = 0) -> DataHash:
        asked.append(endpoint)
        return hash_data(endpoint, revision)

    world.etcd.hash_data = counting  # type: ignore[method-assign]
    world.live(minutes=20)
    assert not asked
    world.group.lose(world.group.in_service()[0])
    world.live(minutes=10)
    assert len(asked) == len(world.voters())


def test_a_record_that_has_no_room_for_the_comparison_is_not_written_in_each_run(monkeypatch) -> None:
    world = formed(7)
    record = world.store.record
    assert record
    record = replace(record, matching_lineages={}, starts={})
    monkeypatch.setattr("etcd_aws_cluster.core.stored.record.MAX_BYTES", len(record.to_json()) + 20)
    world.store.write(record)
    world.live(minutes=6)
    settled = world.store.record
    assert settled
    assert not settled.matching_lineages
    world.live(minutes=6)
    assert world.store.record == settled
    assert len(world.store.parameters.versions["record"]) == settled.previous_version
