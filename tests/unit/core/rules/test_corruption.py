"""Members that are slow, disconnected from each other, or of another cluster."""

from __future__ import annotations

from dataclasses import replace

import pytest

from etcd_aws_cluster.backup.divergence import choose_source
from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.facts.model import DataHash, InstanceId, MemberStatus, Result, Transition
from etcd_aws_cluster.core.observation.grace import is_grace_over
from etcd_aws_cluster.core.stored.record import MAX_BYTES, ClusterRecord, FinalSnapshot
from etcd_aws_cluster.status.function import observe
from tests.fakes.fake_membership import FakeEtcd
from tests.support.troubles import answer, endpoint
from tests.world import World, formed

# Changes


@pytest.mark.parametrize("change", ["add_member", "promote_member", "remove_member"])
def test_a_change_that_one_voter_rejects_is_sent_to_another(change: str) -> None:
    """Two voters that are not connected to each other reject all changes."""
    world = formed()
    leaving, *others = world.group.in_service()
    apart, call, refused = {endpoint(world, i) for i in others}, getattr(world.etcd, change), []

    def checked(at: str, *arguments: object, **named: object) -> None:
        if at in apart:
            refused.append(at)
            raise EtcdError("etcdserver: unhealthy cluster")
        call(at, *arguments, **named)

    setattr(world.etcd, change, checked)
    world.group.terminate(leaving)
    world.live(minutes=2)
    assert world.is_as_desired()
    assert len(refused) <= len(apart), "a voter that had refused was asked again"


@pytest.mark.parametrize("count", [1, 2])
def test_an_unresponsive_voter_is_removed_for_its_waiting_replacement(count: int) -> None:
    """The group launches first, and etcd accepts no new member beside an unresponsive voter."""
    world = formed(5)
    policy = {"MinHealthyPercentage": 100, "MaxHealthyPercentage": 120}
    world.group.api.update_auto_scaling_group(AutoScalingGroupName=world.group.name, InstanceMaintenancePolicy=policy)
    dead = world.group.in_service()[:count]
    for instance_id in dead:
        world.stop_for_good(instance_id)
    world.live(minutes=8)
    assert world.is_as_desired()
    assert world.in_service().isdisjoint(dead)


def test_without_learners_the_quorum_survives_a_failure_during_an_addition() -> None:
    """Two of four voters are left. The new one is needed for a quorum, and starts only after it is published."""
    world = formed(version="2.3.8")
    add, lost = world.etcd.add_member, world.group.in_service()[0]

    def adding(*arguments: object, **named: object) -> None:
        add(*arguments, **named)  # type: ignore[arg-type]
        world.group.lose(lost)
        world.etcd.stop(lost)

    world.etcd.add_member = adding  # type: ignore[method-assign]
    world.group.desired = 4
    world.live(minutes=1)
    world.etcd.add_member = add  # type: ignore[method-assign]
    world.live(minutes=4)
    assert world.is_as_desired()


# Slow members


def test_a_voter_that_is_slow_only_when_runs_begin_is_not_replaced() -> None:
    world = formed()
    slow, began = world.group.in_service()[0], [0.0]

    def answers(reading: MemberStatus) -> MemberStatus:
        is_slow = world.clock.monotonic() - began[0] < 4
        return MemberStatus(endpoint=reading.endpoint, error="no answer within 2 s") if is_slow else reading

    answer(world, slow, answers)
    for _ in range(10):
        began[0] = world.clock.monotonic()
        world.live(minutes=1)
    assert slow in world.in_service()
    assert world.group.calls["mark_unhealthy"] == 0


@pytest.mark.parametrize(("minutes", "is_replaced"), [(4, False), (8, True)])
def test_a_member_that_is_defragmented_has_a_longer_grace_period(minutes: int, *, is_replaced: bool) -> None:
    """Its etcd only answers requests for its version."""
    world = formed()
    busy = world.group.in_service()[0]
    answer(world, busy, lambda r: MemberStatus(endpoint=r.endpoint, version=r.version, error="no answer within 2 s"))
    world.live(minutes=minutes)
    assert (busy not in world.in_service()) is is_replaced


def test_a_member_that_is_cut_off_and_accepts_no_login_has_the_usual_grace_period() -> None:
    """It reports no status either, but its metrics say that it knows no leader."""
    world = formed()
    cut_off = world.group.in_service()[0]
    answer(world, cut_off, lambda r: MemberStatus(endpoint=r.endpoint, version=r.version, reports_no_leader=True))
    world.live(minutes=4)
    assert cut_off not in world.in_service()


@pytest.mark.parametrize(("version", "is_over"), [("3.7.4", False), ("", True)], ids=["running", "unresponsive"])
def test_a_failed_status_check_shortens_the_grace_period_only_if_etcd_does_not_respond(version, is_over) -> None:
    world = formed()
    view = observe(world.etcd, world.group, world.store, world.clock, world.policy)
    instance = view.group.instances[0]
    instance_id = instance.instance_id
    status = MemberStatus(endpoint=endpoint(world, instance_id), version=version, reports_no_leader=bool(version))
    view = replace(view, statuses=(status,), failed_hosts=frozenset({instance_id}), run_age_s=10)
    record = replace(view.stored.record, unresponsive_since={instance_id: int(view.observed_at) - 10})

    assert is_grace_over(view, world.policy, record, instance) is is_over


def test_an_instance_is_marked_unhealthy_once_in_a_run() -> None:
    world = formed()
    hung = world.group.in_service()[0]
    world.etcd.hang(endpoint(world, hung))
    mark, marked = world.group.mark_unhealthy, []

    def marking(instance_id: InstanceId) -> None:
        marked.append(world.clock.now())
        assert len(marked) == len(set(marked)), "the run marks the instance in an endless loop"
        mark(instance_id)

    world.group.mark_unhealthy = marking  # type: ignore[method-assign]
    world.group.freeze()
    world.live(minutes=4)
    assert 1 <= len(marked) <= 4, "more than once in a run"


# Members of another cluster


def test_an_instance_that_starts_its_own_cluster_is_replaced() -> None:
    world = formed()
    world.group.desired = 4
    world.group.advance()
    (new_instance,) = world.group.held(Transition.LAUNCHING)
    world.boots[new_instance] = False
    url = f"http://{world.group.instances[new_instance].private_ip}:2380"
    stranger = FakeEtcd()
    stranger.form({"default": url}, token="another")
    answer(world, new_instance, lambda r: stranger.read(r.endpoint) if world.group.instances[new_instance].is_up else r)
    world.live(minutes=4)
    assert (new_instance, Transition.LAUNCHING, Result.ABANDON) in world.group.completed
    assert world.is_as_desired()


# Instances that keep their id


def test_instances_that_get_a_new_root_volume_leave_and_join_one_by_one() -> None:
    world = formed()
    before = world.in_service()
    world.group.instances.on_new_volume = world.etcd.wipe
    world.group.api.start_instance_refresh(AutoScalingGroupName=world.group.name, Strategy="ReplaceRootVolume")
    world.live(minutes=12)
    assert world.in_service() == before
    assert world.is_as_desired()
    assert sorted(c.split()[0] for c in world.etcd.changes if "leadership" not in c) == [
        *["add_member"] * 3,
        *["promote_member"] * 3,
        *["remove_member"] * 3,
    ]


# Members whose data differ


def damaged_members(world: World) -> set[str]:
    return {name for name, process in world.etcd.processes.items() if process.damage and process.is_running}


def voter(world: World, *, leads: bool) -> InstanceId:
    cluster = world.cluster()
    return next(InstanceId(m.name) for m in cluster.voters if (m.member_id == cluster.leader_id) is leads)


def compared(size: int = 3) -> World:
    """Return a cluster whose members have compared their data."""
    world = formed(size)
    world.live(minutes=4)
    assert world.store.record
    assert len(world.store.record.matching_lineages) == size
    return world


@pytest.mark.parametrize("is_leader", [False, True], ids=["follower", "leader"])
@pytest.mark.parametrize("size", [3, 5])
def test_a_member_whose_data_differs_from_the_majority_is_replaced(size: int, *, is_leader: bool) -> None:
    world = compared(size)
    damaged = voter(world, leads=is_leader)
    there = endpoint(world, damaged)
    world.damage(damaged)
    assert not world.write()
    world.live(minutes=8)

    assert world.is_as_desired()
    assert damaged not in world.in_service()
    assert not damaged_members(world)
    assert world.write()
    saved = dict(world.backups.sides)
    assert saved.keys() == {"manual.db", "replaced.db"}
    assert saved["replaced.db"] == there != saved["manual.db"]


def test_two_corrupt_members_of_five_leave_before_a_new_one_joins() -> None:
    world = compared(5)
    for damaged in world.group.in_service()[:2]:
        world.damage(damaged)
    world.live(minutes=10)
    assert world.is_as_desired()
    assert not damaged_members(world)
    assert [key for key, _ in world.backups.sides] == ["replaced.db", "replaced.db", "manual.db"]


def test_a_corrupt_member_leaves_before_its_replacement_joins_in_a_group_that_launches_first() -> None:
    world = compared()
    policy = {"MinHealthyPercentage": 100, "MaxHealthyPercentage": 134}
    world.group.api.update_auto_scaling_group(AutoScalingGroupName=world.group.name, InstanceMaintenancePolicy=policy)
    world.damage(voter(world, leads=True))
    world.live(minutes=10)
    assert world.is_as_desired()
    assert not damaged_members(world)


def test_no_member_is_replaced_before_its_data_is_saved() -> None:
    world = compared()
    before = world.voters()
    world.backups.failures = [EtcdError("no snapshot")] * 4
    world.damage(voter(world, leads=False))
    world.live(minutes=3)
    assert world.voters() == before
    assert world.group.calls["mark_unhealthy"] == 0
    assert "manual.db" not in dict(world.backups.sides), "each attempt stores the right data again"
    world.live(minutes=10)
    assert world.is_as_desired()
    assert not damaged_members(world)


@pytest.mark.parametrize("how", ["joins", "falls behind", "restarts"])
def test_an_operator_decides_if_the_corruption_may_have_spread(how: str) -> None:
    """Two members have the wrong data, and one the right data, so the majority is wrong."""
    world = compared()
    leader, follower = voter(world, leads=True), voter(world, leads=False)
    world.damage(leader, is_found=False)
    if how == "joins":
        world.group.lose(follower)
        world.live(minutes=4)
        assert world.is_as_desired()
    else:
        world.etcd.fall_behind(follower)
    if how == "restarts":
        world.etcd.stop(follower)
        world.let_hosts_act()
    assert len(damaged_members(world)) == 2
    world.find_damage()
    before = world.voters()
    world.live(minutes=10)
    assert world.voters() == before
    assert world.group.calls["mark_unhealthy"] == 0

    for wrong in damaged_members(world):
        world.group.lose(InstanceId(wrong))
        world.live(minutes=4)
    assert not damaged_members(world)
    assert "QUORUM_LOST" in world.telemetry.decisions[-1], "the runbook says how to restore the data of the last one"


def test_an_hourly_snapshot_has_the_right_data_or_is_kept_apart_from_the_good_ones() -> None:
    world = compared()
    damaged, record = voter(world, leads=False), world.store.record
    assert record
    everywhere = {endpoint(world, i) for i in world.group.in_service()}

    def chosen(record: ClusterRecord) -> tuple[set[str], str]:
        statuses, key = choose_source(world.etcd, list(map(world.etcd.read, everywhere)), record, "hourly.db")
        return {status.endpoint for status in statuses}, key

    assert chosen(record) == (everywhere, "hourly.db")
    world.damage(damaged)
    assert chosen(record) == (everywhere - {endpoint(world, damaged)}, "hourly.db")
    assert chosen(replace(record, matching_lineages={})) == (everywhere, "replaced.db")


def test_no_member_joins_or_is_replaced_while_the_members_data_differ() -> None:
    """A new member would copy the data of the leader, which may be the wrong one."""
    world = compared()
    leader = voter(world, leads=True)
    unresponsive, leaving = (i for i in world.group.in_service() if i != leader)
    before = world.voters()
    world.damage(leader)
    world.stop_for_good(unresponsive)
    world.live(minutes=5)
    world.group.terminate(leaving)
    world.live(minutes=10)

    assert world.voters() == before
    assert damaged_members(world) == {leader}
    assert world.group.calls["mark_unhealthy"] == 0


@pytest.mark.parametrize("is_leader", [False, True], ids=["follower", "leader"])
def test_a_cluster_heals_when_an_operator_terminates_the_instance_with_the_wrong_data(*, is_leader: bool) -> None:
    world = compared()
    world.policy = replace(world.policy, has_backups=False)
    damaged = voter(world, leads=is_leader)
    world.damage(damaged)
    world.live(minutes=2)
    assert not world.write()

    world.group.lose(damaged)
    world.live(minutes=5)
    assert world.is_as_desired()
    assert not damaged_members(world)
    assert world.write()


def test_a_false_alarm_ends_when_all_members_have_the_same_data() -> None:
    world = compared()
    world.find_damage()
    world.live(minutes=1)
    assert world.write()


def test_members_compare_their_data_once_and_not_in_each_run() -> None:
    world = compared()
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


def test_a_record_that_has_no_room_for_the_comparison_is_not_written_in_each_run() -> None:
    world = formed(7)
    record = world.store.record
    assert record
    record = replace(record, matching_lineages={}, starts={})
    fill = "x" * ((MAX_BYTES - len(record.to_json()) - 20) // (2 * len(record.members)))  # written twice for each
    members = tuple(replace(m, incarnation=m.incarnation + fill) for m in record.members)
    world.store.write(replace(record, members=members))
    world.live(minutes=6)
    settled = world.store.record
    assert settled
    assert not settled.matching_lineages
    world.live(minutes=6)
    assert world.store.record == settled
    assert len(world.store.parameters.versions["record"]) == settled.previous_version


def test_a_snapshot_from_before_the_corruption_does_not_count_as_having_all_data() -> None:
    """Such as that of a group whose size was 0 for a moment."""
    world = compared()
    record, attempt = world.store.record, int(world.clock.now())
    assert record
    world.store.write(replace(record, snapshot_attempt=attempt))
    world.store.write_final_snapshot(FinalSnapshot(attempt=attempt, key="last.db", version="v1", variants=("a",)))
    world.damage(voter(world, leads=False))
    world.live(minutes=8)
    assert world.is_as_desired()
    assert not damaged_members(world)
    assert "replaced.db" in dict(world.backups.sides)


def test_a_learner_that_may_have_copied_wrong_data_is_replaced_before_etcd_accepts_writes() -> None:
    """Etcd compares the data of voters only. As a voter it would serve them, and as the leader pass them on."""
    world = compared()
    leader = voter(world, leads=True)
    world.damage(leader, is_found=False)
    world.group.desired = 4
    world.etcd.catches_up_at_once = False
    world.live(minutes=1)
    (learner,) = damaged_members(world) - {leader}
    world.etcd.catches_up_at_once = True
    world.find_damage()
    world.etcd.catch_up(learner)
    world.live(minutes=10)
    assert world.is_as_desired()
    assert not damaged_members(world)
    assert world.write()


# What docs/runbook.md#partial-failures says

OUTSIDE_THE_GROUP = "http://10.9.9.9:2380"


def with_member_added_by_hand(*, as_learner: bool) -> World:
    world = formed()
    world.etcd.add_member(endpoint(world, world.group.in_service()[0]), OUTSIDE_THE_GROUP, as_learner=as_learner)
    return world


@pytest.mark.parametrize("as_learner", [True, False], ids=["learner", "voter"])
def test_a_member_added_by_hand_that_never_starts_is_removed_after_the_join_timeout(*, as_learner: bool) -> None:
    world = with_member_added_by_hand(as_learner=as_learner)
    added_at = world.clock.now()

    world.live(minutes=2)
    assert len(world.cluster().members) == 4

    world.clock.sleep(added_at + world.policy.join_timeout.total_seconds() - world.clock.now())
    world.live(minutes=2)
    assert len(world.cluster().members) == 3


def test_a_voter_that_was_added_by_hand_and_has_started_stays_after_it_fails() -> None:
    world = with_member_added_by_hand(as_learner=False)
    assert world.etcd.start("by-hand", OUTSIDE_THE_GROUP)
    world.live(minutes=2)

    world.etcd.stop("by-hand")
    world.live(minutes=20)

    assert world.voters() == {"by-hand", *world.in_service()}
