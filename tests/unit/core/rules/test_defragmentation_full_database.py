"""When the controller defragments, and when it lets a full database accept writes again."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.facts.model import EtcdAlarm, MemberId, MemberStatus
from etcd_aws_cluster.core.rules.defragmentation import disarm_no_space
from tests.support.troubles import REVISION, FullDatabase, endpoint
from tests.world import formed

GIB = 1024**3


def test_each_member_is_defragmented_once_for_each_compaction_until_there_is_room():
    full = FullDatabase()
    for compactions, leaving in enumerate((89, 80), start=1):
        full.compact(leaving)
        full.world.live(minutes=5)
        assert sorted(full.defragmented) == sorted([*full.percent] * compactions)
        assert full.world.etcd.alarms == {full.alarm}

    full.compact(79)
    full.world.live(minutes=1)

    assert len(full.defragmented) == 9
    assert full.world.etcd.alarms == set()


def test_a_defragmentation_that_restarts_its_member_is_not_repeated():
    full = FullDatabase()
    etcd = full.world.etcd
    read_metrics, killed = etcd.read_metrics, []

    def run_out_of_memory(member_endpoint):
        killed.append(member_endpoint)
        raise EtcdError("the read timed out", timed_out=True)

    def read_metrics_since_start(member_endpoint):
        metrics = read_metrics(member_endpoint)
        return replace(metrics, compactions=0) if member_endpoint in killed else metrics

    etcd.defragment, etcd.read_metrics = run_out_of_memory, read_metrics_since_start
    full.compact(70)
    full.world.live(minutes=15)

    assert len(killed) == len(set(killed)) == 3


def test_a_full_member_is_not_defragmented_before_a_compaction_has_freed_something():
    full = FullDatabase()
    full.live_percent = 85  # bbolt leaves some pages free
    full.recounted += [endpoint(full.world, instance) for instance in full.world.group.in_service()]
    full.world.live(minutes=3)
    full.compact(95)
    full.world.live(minutes=3)
    assert full.defragmented == []


def test_the_last_possible_compaction_is_worth_an_attempt_even_if_it_has_freed_no_page():
    full = FullDatabase()
    full.compact(100, revision=REVISION)
    full.world.live(minutes=5)
    assert sorted(full.defragmented) == sorted(full.percent)


def test_a_compaction_before_the_alarm_counts_even_if_the_members_have_restarted_since():
    full = FullDatabase()
    full.compact(10)
    full.compactions = 0
    full.world.live(minutes=1)
    assert full.world.etcd.alarms == set()


def test_only_the_controller_triggers_a_recount_and_never_during_a_pause():
    full = FullDatabase()
    full.compact(95)

    full.status()
    assert full.recounted == []

    full.world.pause(minutes=2)
    full.world.live(minutes=1)
    assert full.recounted == []

    full.world.live(minutes=3)
    assert len(set(full.recounted)) == 3


def test_a_member_that_fails_right_after_its_recount_is_not_defragmented_unchecked():
    full = FullDatabase()
    full.keys = 8_000
    full.compact(70)
    read, just_recounted = full.world.etcd.read, set()

    def fail_once(endpoint):
        if endpoint in just_recounted:
            just_recounted.remove(endpoint)
            return MemberStatus(endpoint=endpoint, error="timeout")
        return read(endpoint)

    full.world.etcd.read, full.world.etcd.recount_free_pages = fail_once, just_recounted.add
    full.world.live(minutes=1)

    assert full.defragmented == []


def test_nothing_is_defragmented_while_a_compaction_is_running():
    full = FullDatabase()
    full.compact(5, revision=REVISION)
    full.world.etcd.recount_free_pages = unanswered
    full.world.live(minutes=1)
    assert full.defragmented == []


def test_one_member_without_room_keeps_the_alarm_and_is_the_only_one_defragmented():
    full = FullDatabase(percent=(10, 10, 100))
    full.compact(85)
    full.world.live(minutes=3)
    assert full.defragmented == [list(full.percent)[2]]
    assert full.world.etcd.alarms == {full.alarm}


def test_an_unresponsive_member_is_not_assumed_to_have_room():
    full = FullDatabase(percent=(10, 10, 10))
    full.world.etcd.hang(endpoint(full.world, full.world.group.in_service()[2]))
    full.world.live(minutes=1)
    assert full.world.etcd.alarms == {full.alarm}


@pytest.mark.parametrize("percent", [10, 100])
def test_nothing_happens_during_a_pause(percent):
    full = FullDatabase(percent=(percent,) * 3)
    full.compact(5)
    full.world.pause(minutes=60)
    full.world.live(minutes=3)
    assert (full.defragmented, full.world.etcd.alarms) == ([], {full.alarm})


def test_only_nospace_is_disarmed():
    full = FullDatabase(percent=(10, 10, 10))
    corrupt = EtcdAlarm(MemberId(full.alarm.member_id), "CORRUPT")
    full.world.etcd.alarms.add(corrupt)
    full.world.etcd.hash_data = unanswered
    full.world.live(minutes=3)
    assert corrupt in full.world.etcd.alarms


def test_the_nospace_rule_never_disarms_corrupt_whatever_the_order_of_the_rules():
    cluster = Mock(view=Mock(is_paused=False), membership=Mock(members=()))
    cluster.membership.alarms.return_value = {EtcdAlarm(MemberId(1), "CORRUPT")}
    assert disarm_no_space(cluster) is None


def unanswered(endpoint, *_):
    raise EtcdError(f"{endpoint}: no answer", timed_out=True)


def defragmentations(world):
    return sum(change.startswith("defragment") for change in world.etcd.changes)


def test_no_member_is_defragmented_until_a_snapshot_has_ended():
    world = formed()
    world.etcd.fragment(world.cluster(), free_bytes=GIB)
    world.etcd.sends_snapshot = {next(iter(world.cluster().members.values())).name}
    world.live(minutes=3)
    assert defragmentations(world) == 0

    world.etcd.sends_snapshot = set()
    world.live(minutes=1)
    assert defragmentations(world) == 3


def test_a_member_whose_metrics_cannot_be_read_is_not_defragmented():
    world = formed()
    world.etcd.fragment(world.cluster(), free_bytes=GIB)
    world.etcd.read_metrics = unanswered
    world.live(minutes=2)
    assert defragmentations(world) == 0
