"""``EtcdApi`` behaves the same with the fake and with each real etcd, so other tests can trust the fake."""

import contextlib

import pytest

from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.facts.model import MemberId
from tests.contract.worlds import ContractCluster, EtcdWorld, new_host_name
from tests.fakes import etcd_rules as rules
from tests.support.real_etcd import TIMEOUT, eventually

UNKNOWN_ID = MemberId(12345)


# MemberStatus


def test_every_voter_reports_the_same_members_cluster_and_leader(any_cluster: ContractCluster) -> None:
    statuses = [any_cluster.read(name) for name in any_cluster.names]

    assert len({r.cluster_id for r in statuses}) == 1
    assert len({r.members for r in statuses}) == 1
    assert len({r.leader_id for r in statuses}) == 1
    assert statuses[0].members is not None
    assert {m.member_id for m in statuses[0].members} == {r.member_id for r in statuses}
    assert statuses[0].leader_id in {r.member_id for r in statuses}


def test_a_voter_is_shown_with_its_name_and_urls(any_cluster: ContractCluster) -> None:
    name = any_cluster.names[1]
    hosts = any_cluster.world.hosts

    status, member = any_cluster.read(name), any_cluster.member(name)

    assert member.member_id == status.member_id
    assert member.name == name
    assert member.peer_urls == (hosts.peer_url(name),)
    assert member.client_urls == (hosts.endpoint(name),)
    assert not member.is_learner
    assert not status.is_learner
    assert status.error == ""
    assert status.raft_index > 0
    assert status.version != ""


def test_reads_and_changes_fail_at_a_dead_endpoint(any_cluster: ContractCluster) -> None:
    nowhere = any_cluster.world.hosts.endpoint(new_host_name())

    status = any_cluster.world.api.read(nowhere)
    with pytest.raises(EtcdError):
        any_cluster.world.api.add_member(nowhere, "http://127.0.0.1:2380", as_learner=False)

    assert status.error != ""
    assert status.cluster_id is None
    assert status.members is None


def test_another_cluster_has_another_id(any_cluster: ContractCluster) -> None:
    other = any_cluster.world.a_cluster(1)

    theirs, ours = other.read(other.names[0]), any_cluster.read(any_cluster.names[0])
    other.world.hosts.kill(other.names[0])
    assert theirs.cluster_id is not None
    assert theirs.cluster_id != ours.cluster_id


def test_a_hung_member_cannot_be_read_until_it_resumes(world: EtcdWorld) -> None:
    cluster = world.a_cluster(1)
    name = cluster.names[0]

    world.hosts.hang(name)
    hung = cluster.read(name)
    world.hosts.resume(name)

    assert hung.error != ""
    assert not hung.is_linearizable
    assert eventually(lambda: cluster.read(name).is_linearizable)


# Without a quorum


def test_without_a_quorum_there_is_no_member_list_and_no_change_succeeds(world: EtcdWorld) -> None:
    cluster = world.a_cluster(3)
    survivor, *lost = cluster.names
    lost_id, own_id = cluster.member(lost[0]).member_id, cluster.member(survivor).member_id
    for name in lost:
        world.hosts.kill(name)

    status = cluster.read(survivor)
    with pytest.raises(EtcdError):
        world.api.add_member(cluster.endpoint, world.hosts.peer_url(new_host_name()), as_learner=False)
    with pytest.raises(EtcdError):
        world.api.remove_member(cluster.endpoint, lost_id)
    with pytest.raises(EtcdError):
        world.api.promote_member(cluster.endpoint, lost_id)
    with pytest.raises(EtcdError):
        world.api.move_leadership(cluster.endpoint, lost_id)

    assert status.members is None
    assert status.error != ""
    assert status.member_id == own_id
    assert status.cluster_id is not None


def test_with_one_of_three_voters_dead_etcd_accepts_only_its_removal(strict_world: EtcdWorld) -> None:
    world, cluster = strict_world, strict_world.a_cluster(3)
    dead = cluster.followers()[-1]
    cluster.names.remove(dead)
    dead_id, live_id = cluster.member(dead).member_id, cluster.member(cluster.names[0]).member_id
    world.hosts.kill(dead)
    eventually(lambda: cluster.read(cluster.names[0]).is_linearizable)

    with pytest.raises(EtcdError) as addition:
        world.api.add_member(cluster.endpoint, world.hosts.peer_url(new_host_name()), as_learner=False)
    with pytest.raises(EtcdError) as removal:
        world.api.remove_member(cluster.endpoint, live_id)
    world.api.remove_member(cluster.endpoint, dead_id)

    assert {addition.value.message, removal.value.message} <= {rules.UNHEALTHY_CLUSTER, rules.V2_REJECTION}
    assert dead_id not in {m.member_id for m in cluster.members().values()}


def test_the_last_voter_cannot_be_removed(strict_world: EtcdWorld) -> None:
    world, cluster = strict_world, strict_world.a_cluster(1)

    with pytest.raises(EtcdError):
        world.api.remove_member(cluster.endpoint, cluster.member(cluster.names[0]).member_id)

    assert len(cluster.members()) == 1


# Learners


def test_an_added_learner_is_listed_unstarted(cluster: ContractCluster) -> None:
    joiner = new_host_name()

    cluster.add(joiner)

    member = cluster.member(joiner)
    assert member.is_learner
    assert not member.is_started
    assert cluster.read(cluster.names[0]).supports_learners


def test_a_peer_url_that_is_taken_cannot_be_added_again(cluster: ContractCluster) -> None:
    joiner = new_host_name()
    cluster.add(joiner)

    for taken in (joiner, cluster.names[1]):
        with pytest.raises(EtcdError, match="already exist"):  # the URL, or the ID that etcd derives from it
            cluster.add(taken)


def test_a_second_learner_is_refused(cluster: ContractCluster) -> None:
    cluster.add(new_host_name())

    with pytest.raises(EtcdError) as error:
        cluster.add(new_host_name())

    assert error.value.message == rules.TOO_MANY_LEARNERS


def test_an_unstarted_learner_is_not_promoted(cluster: ContractCluster) -> None:
    joiner = new_host_name()
    cluster.add(joiner)

    with pytest.raises(EtcdError) as error:
        cluster.world.api.promote_member(cluster.endpoint, cluster.member(joiner).member_id)

    assert error.value.is_learner_behind
    assert cluster.member(joiner).is_learner


def test_a_running_learner_reports_its_id_but_no_member_list(cluster: ContractCluster) -> None:
    joiner = new_host_name()
    cluster.add(joiner)
    cluster.start(joiner)

    eventually(lambda: cluster.read(joiner).member_id)
    status = cluster.read(joiner)

    assert status.is_learner
    assert status.members is None
    assert status.error == ""
    assert status.member_id == cluster.member(joiner).member_id
    assert status.cluster_id == cluster.read(cluster.names[0]).cluster_id


def test_a_learner_makes_no_changes(cluster: ContractCluster) -> None:
    joiner = new_host_name()
    cluster.add(joiner)
    cluster.start(joiner)
    endpoint = cluster.world.hosts.endpoint(joiner)
    eventually(lambda: cluster.read(joiner).member_id)

    with pytest.raises(EtcdError):
        cluster.world.api.remove_member(endpoint, cluster.member(joiner).member_id)

    assert joiner in {m.name for m in cluster.members().values()}


def test_promoting_and_removing_a_caught_up_learner_are_idempotent(cluster: ContractCluster) -> None:
    api, joiner = cluster.world.api, new_host_name()
    cluster.add(joiner)
    cluster.start(joiner)
    member_id = cluster.member(joiner).member_id

    eventually(lambda: promotes(cluster, member_id))
    api.promote_member(cluster.endpoint, member_id)
    eventually(lambda: cluster.read(joiner).is_linearizable)

    assert not cluster.member(joiner).is_learner
    cluster.remove_added_members()
    api.remove_member(cluster.endpoint, member_id)
    assert eventually(lambda: not cluster.world.hosts.is_running(joiner))


def promotes(cluster: ContractCluster, member_id: MemberId) -> bool:
    with contextlib.suppress(EtcdError):
        cluster.world.api.promote_member(cluster.endpoint, member_id)
        return True
    return False


def test_removing_an_unknown_member_succeeds_and_promoting_it_fails(cluster: ContractCluster) -> None:
    cluster.world.api.remove_member(cluster.endpoint, UNKNOWN_ID)

    with pytest.raises(EtcdError) as error:
        cluster.world.api.promote_member(cluster.endpoint, UNKNOWN_ID)

    assert error.value.message == rules.MEMBER_NOT_FOUND
    assert len(cluster.members()) == 3


def test_a_removed_peer_url_comes_back_under_another_id(cluster: ContractCluster) -> None:
    joiner = new_host_name()
    cluster.add(joiner)
    first = cluster.member(joiner).member_id
    cluster.remove_added_members()

    cluster.add(joiner)

    assert cluster.member(joiner).member_id != first


# Leadership


def test_leadership_moves_to_a_follower(cluster: ContractCluster) -> None:
    leader, follower = cluster.leader(), cluster.followers()[0]

    cluster.world.api.move_leadership(cluster.world.hosts.endpoint(leader), cluster.member(follower).member_id)

    assert eventually(lambda: cluster.leader() == follower)


def test_only_the_leader_can_move_leadership(cluster: ContractCluster) -> None:
    leader, follower = cluster.leader(), cluster.followers()[0]

    with pytest.raises(EtcdError) as error:
        cluster.world.api.move_leadership(cluster.world.hosts.endpoint(follower), cluster.member(follower).member_id)

    assert error.value.message == rules.NOT_LEADER
    assert cluster.leader() == leader


def test_leadership_moves_neither_to_a_learner_nor_to_an_unknown_member(cluster: ContractCluster) -> None:
    joiner = new_host_name()
    cluster.add(joiner)
    leader = cluster.world.hosts.endpoint(cluster.leader())

    for target in (cluster.member(joiner).member_id, UNKNOWN_ID):
        with pytest.raises(EtcdError) as error:
            cluster.world.api.move_leadership(leader, target)
        assert error.value.message == rules.BAD_TRANSFEREE


# Defragmentation


def test_a_defragmentation_shrinks_the_database_of_exactly_one_member(cluster: ContractCluster) -> None:
    asked = cluster.names[0]

    def size(name: str) -> int:
        return eventually(lambda: cluster.read(name).database_bytes or 0)

    def free(name: str) -> int:
        status = cluster.read(name)
        return (status.database_bytes or 0) - (status.used_bytes or 0)

    def fragment() -> bool:
        cluster.world.hosts.fragment(asked)  # etcd counts space as free only after some more writes
        return all(free(name) > 500_000 for name in cluster.names)

    eventually(fragment)
    before = {name: size(name) for name in cluster.names}
    cluster.world.api.defragment(cluster.world.hosts.endpoint(asked))

    # The free space of the others says nothing: a follower may still fill it with the last write.
    assert [name for name in cluster.names if size(name) < before[name]] == [asked]
    assert free(asked) < 500_000


# Checksums of the data


def test_members_with_the_same_data_have_the_same_checksum(cluster: ContractCluster) -> None:
    endpoints = [cluster.world.hosts.endpoint(name) for name in cluster.names]
    if cluster.read(cluster.names[0]).version < "3.5":
        with pytest.raises(EtcdError):
            cluster.world.api.hash_data(cluster.endpoint)
        return
    eventually(lambda: len({cluster.world.api.hash_data(endpoint) for endpoint in endpoints}) == 1)

    revision = cluster.read(cluster.names[0]).revision
    assert cluster.world.api.hash_data(cluster.endpoint, revision, TIMEOUT).revision == revision
    assert not cluster.world.api.has_keys(cluster.endpoint, revision)


# v2: voters only


def test_v2_never_adds_a_voter_when_a_learner_was_requested(v2_cluster: ContractCluster) -> None:
    with pytest.raises(EtcdError):
        v2_cluster.world.api.add_member(
            v2_cluster.endpoint, v2_cluster.world.hosts.peer_url(new_host_name()), as_learner=True
        )

    assert len(v2_cluster.members()) == 3
    assert not v2_cluster.read(v2_cluster.names[0]).supports_learners


def test_v2_adds_a_voter_and_no_other_until_it_has_started(strict_v2_cluster: ContractCluster) -> None:
    v2_cluster, api, joiner = strict_v2_cluster, strict_v2_cluster.world.api, new_host_name()
    v2_cluster.add(joiner, as_learner=False)

    with pytest.raises(EtcdError) as error:
        api.add_member(v2_cluster.endpoint, v2_cluster.world.hosts.peer_url(new_host_name()), as_learner=False)
    unstarted = v2_cluster.member(joiner)
    v2_cluster.start(joiner)

    assert error.value.message == rules.V2_REJECTION
    assert not unstarted.is_started
    assert eventually(lambda: v2_cluster.read(joiner).is_linearizable)


def test_v2_refuses_a_peer_url_that_is_taken(v2_cluster: ContractCluster) -> None:
    with pytest.raises(EtcdError, match="exists"):
        v2_cluster.add(v2_cluster.names[1], as_learner=False)


def test_v2_removal_succeeds_also_for_a_removed_or_unknown_member(v2_cluster: ContractCluster) -> None:
    api, joiner = v2_cluster.world.api, new_host_name()
    v2_cluster.add(joiner, as_learner=False)
    member_id = v2_cluster.member(joiner).member_id

    for gone in (member_id, member_id, UNKNOWN_ID):
        api.remove_member(v2_cluster.endpoint, gone)

    assert len(v2_cluster.members()) == 3


def test_v2_lone_voter_shows_its_own_list_until_its_second_voter_has_started(v2_world: EtcdWorld) -> None:
    cluster, joiner = v2_world.a_cluster(1), new_host_name()
    name, hosts = cluster.names[0], v2_world.hosts
    cluster.add(joiner, as_learner=False)

    eventually(lambda: not cluster.read(name).is_linearizable)
    alone = cluster.read(name)
    hosts.join(joiner, [(name, hosts.peer_url(name))])
    eventually(lambda: cluster.read(name).is_linearizable)

    assert alone.unproven_members is not None
    assert {m.peer_urls[0]: m.is_started for m in alone.unproven_members} == {
        hosts.peer_url(name): True,
        hosts.peer_url(joiner): False,
    }
    assert cluster.read(name).unproven_members is None


def test_v2_neither_promotes_nor_moves_leadership(v2_cluster: ContractCluster) -> None:
    api, target = v2_cluster.world.api, v2_cluster.member(v2_cluster.names[0]).member_id

    for change in (api.promote_member, api.move_leadership):
        with pytest.raises(EtcdError, match=r"this operation needs etcd 3|has no (learners|such call)"):
            change(v2_cluster.endpoint, target)


# etcd 2.3


def test_etcd_2_has_a_quorum_right_after_its_leader_was_removed(etcd_2: EtcdWorld) -> None:
    cluster = etcd_2.a_cluster(3)
    leader, follower = cluster.leader(), cluster.followers()[0]

    etcd_2.api.remove_member(etcd_2.hosts.endpoint(follower), cluster.member(leader).member_id)

    assert etcd_2.api.read(etcd_2.hosts.endpoint(follower)).error == ""


def test_etcd_2_accepts_additions_that_lose_the_quorum_permanently(etcd_2: EtcdWorld) -> None:
    cluster, hosts, api = etcd_2.a_cluster(3), etcd_2.hosts, etcd_2.api

    for _ in range(3):
        api.add_member(cluster.endpoint, hosts.peer_url(new_host_name()), as_learner=False)
    status = eventually(lambda: r if (r := cluster.read(cluster.names[0])).members is None else None)
    assert status is not None
    unstarted = [m for m in status.unproven_members or () if not m.is_started]
    with pytest.raises(EtcdError):
        api.remove_member(cluster.endpoint, unstarted[0].member_id)

    assert len(unstarted) == 3


def test_etcd_2_removes_the_last_member(etcd_2: EtcdWorld) -> None:
    cluster = etcd_2.a_cluster(1)

    with contextlib.suppress(EtcdError):  # it may end before it answers
        etcd_2.api.remove_member(cluster.endpoint, cluster.member(cluster.names[0]).member_id)

    assert eventually(lambda: not etcd_2.hosts.is_running(cluster.names[0]))
