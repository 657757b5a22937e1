"""What happens to a cluster over many runs of the shipped controller, with fakes.

Also tests lambda_src/etcd_aws_cluster/core/ports.py.
"""

from dataclasses import replace

import pytest

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.core.facts.model import Result, Transition
from etcd_aws_cluster.core.polling import PollIntervals
from etcd_aws_cluster.core.stored.record import RecordState
from etcd_aws_cluster.repair.record import Text, newest_good, record_problem
from tests.world import POLL_INTERVALS, formed


@pytest.mark.parametrize("desired", [1, 3, 5, 7, 9])
def test_a_cluster_forms(desired: int) -> None:
    world = formed(desired)
    assert world.store.record is not None
    assert world.store.record.state is RecordState.EXISTING
    assert world.store.parameters["initial-cluster"] == world.store.record.initial_cluster()


def test_a_lost_host_is_replaced_by_a_voter() -> None:
    world = formed()
    lost = world.group.in_service()[0]
    world.group.lose(lost)
    world.live(minutes=5)
    assert world.is_as_desired()
    assert lost not in world.voters()


@pytest.mark.parametrize("poll_intervals", [POLL_INTERVALS, PollIntervals()], ids=["rare polls", "as deployed"])
def test_a_hung_etcd_is_replaced_after_the_grace_period(poll_intervals, monkeypatch) -> None:
    monkeypatch.setattr("tests.world.POLL_INTERVALS", poll_intervals)
    world = formed()
    hung = world.group.in_service()[1]
    world.etcd.hang(f"http://{world.group.instances[hung].private_ip}:2379")
    world.live(minutes=8)
    assert world.is_as_desired()
    assert hung not in world.in_service()


def test_an_instance_refresh_replaces_every_voter_and_never_has_fewer_than_desired() -> None:
    world = formed()
    first = set(world.in_service())
    for old in sorted(first):
        world.group.desired = 4
        world.live(minutes=2)
        world.group.desired = 3
        world.group.terminate(old)  # type: ignore[arg-type]
        world.live(minutes=2)
        assert len(world.voters()) == 3
    assert world.is_as_desired()
    assert not first & world.voters()


def test_a_terminating_voter_waits_for_its_replacement() -> None:
    world = formed()
    old = world.group.in_service()[0]
    world.group.terminate(old)
    world.live(minutes=3)
    assert world.is_as_desired()
    assert world.etcd.changes.index(next(c for c in world.etcd.changes if c.startswith("promote"))) < (
        world.etcd.changes.index(next(c for c in world.etcd.changes if c.startswith("remove")))
    )


def test_the_cluster_grows_and_shrinks_by_one_voter_at_a_time() -> None:
    world = formed()
    world.group.desired = 5
    world.live(minutes=5)
    assert world.is_as_desired()
    world.group.desired = 3
    world.live(minutes=5)
    assert world.is_as_desired()
    kinds = [c.split()[0] for c in world.etcd.changes]
    assert kinds[:4] == ["add_member", "promote_member", "add_member", "promote_member"]
    assert [k for k in kinds if k == "remove_member"] == ["remove_member"] * 2


def test_a_cluster_grows_only_as_long_as_the_record_has_room() -> None:
    world = formed()
    world.group.desired = 30
    world.live(minutes=40)
    assert 9 <= len(world.voters()) < 30
    assert any("RECORD_FULL" in decision for decision in world.telemetry.decisions)
    world.group.desired = 3
    world.live(minutes=40)
    assert world.is_as_desired()


@pytest.mark.parametrize("replaced", [1, 3])
def test_a_deleted_record_can_be_restored_as_the_runbook_says(replaced: int) -> None:
    world = formed()
    for old in list(world.in_service())[:replaced]:
        world.group.terminate(old)  # type: ignore[arg-type]
        world.live(minutes=4)
    before = world.store.record
    del world.store.parameters["record"]
    world.live(minutes=1)
    assert "FOREIGN_CLUSTER" in world.telemetry.decisions[-1]  # the claim has only the initial members
    outcome, claim = (Text(None, world.store.parameters[name]) for name in ("generations/1/outcome", "record"))
    good = newest_good([outcome], [claim._replace(version=1)])
    assert good is not None
    assert "still forming" in record_problem([claim], good)
    world.store.parameters["record"] = good.to_json()
    world.live(minutes=2)
    assert world.is_as_desired()
    after = world.store.record
    assert before is not None
    assert after is not None
    assert (after.token, after.cluster_id) == (before.token, before.cluster_id)
    assert {(m.instance, m.incarnation) for m in after.members} == {(m.instance, m.incarnation) for m in before.members}


def test_the_leader_transfers_leadership_before_it_leaves() -> None:
    world = formed()
    leader = next(v.name for v in world.cluster().voters if v.member_id == world.cluster().leader_id)
    world.group.terminate(leader)  # type: ignore[arg-type]
    world.live(minutes=3)
    kinds = [c.split()[0] for c in world.etcd.changes]
    assert kinds == ["add_member", "promote_member", "move_leadership", "remove_member"]


def test_an_instance_that_never_starts_etcd_is_replaced() -> None:
    world = formed()
    world.group.terminate(world.group.in_service()[0])
    world.group.advance()
    (new_instance,) = world.group.held(Transition.LAUNCHING)
    world.boots[new_instance] = False
    world.live(minutes=25)
    assert world.is_as_desired()
    assert (new_instance, Transition.LAUNCHING, Result.ABANDON) in world.group.completed


def test_nothing_changes_without_a_quorum() -> None:
    world = formed()
    one, two, _ = world.group.in_service()
    world.group.lose(one)
    world.group.lose(two)
    changes = list(world.etcd.changes)
    world.live(minutes=20)
    assert world.etcd.changes == changes
    assert len(world.etcd.clusters) == 1
    assert world.telemetry.gauges[Metric.QUORUM_LOST] == 1
    assert set(world.group.held(Transition.TERMINATING)) == {one, two}


def test_scaled_to_zero_and_back_a_new_generation_forms() -> None:
    world = formed()
    world.group.desired = 0
    world.live(minutes=3)
    assert not world.group.in_service()
    assert world.store.record is not None
    assert world.store.record.state is RecordState.RETIRED
    world.group.desired = 3
    world.live(minutes=4)
    assert world.store.record.generation == 2
    assert len(world.in_service()) == 3


def test_the_instances_of_a_force_deleted_group_do_not_wait_for_their_hooks_to_time_out() -> None:
    world = formed()
    world.group.retains_abandoned = False
    world.group._aws.forced_deletion_runs_hooks = True
    world.group.api.delete_auto_scaling_group(AutoScalingGroupName=world.group.name, ForceDelete=True)
    world.group.advance()
    assert len(world.group.held(Transition.TERMINATING)) == 3
    world.clock.on_advance = lambda: None
    world.run()
    assert not world.group.held(Transition.TERMINATING)


def test_the_only_instance_of_a_group_can_be_replaced() -> None:
    world = formed(desired=1)
    only = world.group.in_service()[0]
    world.group.terminate(only)
    world.live(minutes=4)
    assert world.is_as_desired()
    assert only not in world.voters()


def test_the_controller_survives_an_etcd_2_cluster() -> None:
    world = formed(version="2.3.8")
    lost = world.group.in_service()[0]
    world.group.lose(lost)
    world.live(minutes=5)
    assert world.is_as_desired()


def test_a_second_member_of_etcd_2_waits_for_its_host() -> None:
    world = formed(desired=1, version="2.3.8")
    world.group.desired = 2
    world.group.advance()
    (new_instance,) = world.group.held(Transition.LAUNCHING)
    world.group.instances[new_instance].passes_status_checks = False
    world.live(minutes=3)
    assert world.etcd.changes == []
    world.group.instances[new_instance].passes_status_checks = True
    world.live(minutes=3)
    assert world.is_as_desired()


def test_the_controller_continues_when_the_quorum_is_back() -> None:
    world = formed()
    endpoints = [f"http://{world.group.instances[i].private_ip}:2379" for i in world.group.in_service()]
    for endpoint in endpoints[:2]:
        world.etcd.partition(endpoint)
    world.live(minutes=1)
    assert world.telemetry.gauges[Metric.QUORUM_LOST] == 1
    for endpoint in endpoints[:2]:
        world.etcd.heal(endpoint)
    world.live(minutes=3)
    assert world.is_as_desired()


def test_a_voter_counts_even_if_an_outdated_record_lacks_it() -> None:
    world = formed()
    assert world.store.record
    older = replace(world.store.record, previous_version=None)  # as an earlier version of the controller wrote it
    lost = world.group.in_service()[0]
    world.group.desired = 4
    for _ in range(20):
        world.group.fail_next("complete")
    world.live(minutes=1)
    (new_instance,) = world.voters() - world.in_service()
    world.store.parameters["record"] = older.to_json()
    world.group.lose(lost)
    world.live(minutes=6)
    assert new_instance in world.voters()
    assert world.is_as_desired()
