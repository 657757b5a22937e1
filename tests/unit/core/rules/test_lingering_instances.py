"""A restore does not wait for hours for an instance on a failed host, and that instance never counts again."""

import pytest

from etcd_aws_cluster.api.restore import AcceptedLoss, Phase
from etcd_aws_cluster.aws.route53 import Domain, wanted_records
from etcd_aws_cluster.core.planner import plan
from etcd_aws_cluster.core.rules.actions import Reason
from etcd_aws_cluster.core.stored.stage import is_retired
from etcd_aws_cluster.status.function import observe
from tests.support.operations import (
    fail_hosts,
    keep_new_hosts_from_booting,
    keep_shutting_down,
    request_restore,
    scale,
    stored_record,
    with_data,
)

ONE = ["i-0001"]
TWO = ["i-0001", "i-0002"]


@pytest.fixture
def world():
    return with_data()


def restore(world, *, minutes):
    request_restore(world, accepted_loss=AcceptedLoss.UNREAD_MEMBERS)
    world.live(minutes=minutes)


def is_restored(world):
    return stored_record(world).restore_progress.phase is Phase.DONE and len(world.in_service()) == 3 and world.write()


def view_of(world):
    return observe(world.etcd, world.group, world.store, world.clock, world.policy)


def let_etcd_return(world, instance_ids):
    """Start etcd on instances that are shutting down, as if only their network had failed."""
    stop = world.etcd.stop
    world.etcd.stop = lambda name: None if name in instance_ids else stop(name)
    for instance_id in instance_ids:
        assert world.etcd.start(instance_id)


def test_a_minority_is_not_waited_for_and_is_remembered_until_it_is_terminated(world):
    stuck = fail_hosts(world, ONE)
    restore(world, minutes=3)
    assert is_restored(world)
    assert stored_record(world).lingering_instances == set(ONE)

    stuck.clear()
    world.live(minutes=1)
    assert not stored_record(world).lingering_since


def test_a_majority_is_waited_for_until_it_has_been_shutting_down_for_five_minutes(world):
    fail_hosts(world, TWO)
    restore(world, minutes=8)
    assert is_restored(world)

    claim = world.store.claims[2]
    assert claim.lingering_instances == set(TWO)
    assert 300 <= claim.created_at - max(claim.lingering_since.values()) < 420


def test_a_response_restarts_the_five_minutes(world):
    fail_hosts(world, TWO)
    restore(world, minutes=2)
    first_timer = stored_record(world).lingering_since["i-0001"]

    stop = world.etcd.stop
    let_etcd_return(world, TWO)
    world.run()
    world.etcd.stop = stop
    world.live(minutes=1)

    assert stored_record(world).lingering_since["i-0001"] > first_timer


def test_no_cluster_forms_while_an_old_instance_responds(world):
    fail_hosts(world, ONE)
    let_etcd_return(world, ONE)
    restore(world, minutes=8)
    assert is_retired(stored_record(world))
    assert plan(view_of(world), world.policy).reason is Reason.GENERATION_ENDING


def test_a_minority_in_a_disrupted_zone_is_not_waited_for(world):
    world.group.lose("i-0002")
    fail_hosts(world, ONE)
    world.group.instances.disrupted.add(world.group.instances["i-0001"].zone)
    restore(world, minutes=4)
    assert is_restored(world)


def test_a_majority_whose_state_is_unknown_is_waited_for(world):
    fail_hosts(world, TWO)
    world.group.instances.disrupted |= {world.group.instances[instance_id].zone for instance_id in TWO}
    restore(world, minutes=8)
    assert is_retired(stored_record(world))


def test_a_start_after_a_stop_still_waits_for_every_instance(world):
    keep_shutting_down(world, ONE)
    scale(world, 0, minutes=2)
    scale(world, 3, minutes=8)
    assert is_retired(stored_record(world))


def test_an_old_majority_that_returns_gets_no_dns_records_and_blocks_no_repair(world):
    fail_hosts(world, TWO)
    restore(world, minutes=8)
    cluster_id = stored_record(world).cluster_id

    let_etcd_return(world, TWO)
    assert world.etcd.has_quorum(world.etcd.clusters[0])
    world.group.lose("i-0004")
    world.live(minutes=4)

    assert stored_record(world).cluster_id == cluster_id
    assert {voter.name for voter in world.etcd.clusters[1].voters} == world.in_service()
    assert len(world.in_service()) == 3

    domain = Domain(zone_id="Z1", name="etcd.internal", owner="etcd")
    _, name, *_ = wanted_records(view_of(world), domain, ["http"], 2379)
    addresses = {world.group.instances[instance_id].private_ip for instance_id in world.in_service()}
    assert {entry["Value"] for entry in name["ResourceRecords"]} == addresses


def test_an_old_majority_that_returns_is_not_mistaken_for_the_forming_cluster(world):
    keep_new_hosts_from_booting(world)
    fail_hosts(world, TWO)
    restore(world, minutes=6)
    let_etcd_return(world, TWO)
    assert plan(view_of(world), world.policy).reason is Reason.FORMING


def test_an_old_majority_that_returns_is_not_adopted_even_if_the_record_is_deleted(world):
    keep_new_hosts_from_booting(world)
    fail_hosts(world, TWO)
    restore(world, minutes=6)
    let_etcd_return(world, TWO)

    del world.store.parameters["record"]
    assert plan(view_of(world), world.policy).reason is Reason.GENERATION_ENDING


def test_an_old_instance_is_remembered_through_a_stop_and_does_not_hold_up_the_start(world):
    fail_hosts(world, ONE)
    restore(world, minutes=3)
    let_etcd_return(world, ONE)

    scale(world, 0, minutes=2)
    scale(world, 3, minutes=3)

    assert stored_record(world).generation == 3
    assert stored_record(world).lingering_instances == set(ONE)
    assert len(world.in_service()) == 3
