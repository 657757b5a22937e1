"""Which members to query, what their answers prove, and on which instances the members are."""

from collections.abc import Iterable
from dataclasses import replace

import pytest

from etcd_aws_cluster.core.facts.model import ClusterId, Member, MemberStatus
from etcd_aws_cluster.core.facts.policy import Policy
from etcd_aws_cluster.core.observation.view import (
    Membership,
    View,
    endpoints_to_query,
    owner_of,
    read_membership,
    read_unstarted_voter,
)
from etcd_aws_cluster.core.stored.record import ClusterRecord
from tests.builders import (
    CLUSTER,
    POLICY,
    a_cohort_record,
    a_member,
    a_record,
    a_view,
    an_instance,
    iid,
    ip,
    mid,
    statuses_of,
)

ONE, TWO = a_member(1), a_member(2, started=False)
THREE = (a_member(1), a_member(2), a_member(3))
LONE = MemberStatus(
    endpoint="http://10.0.0.1:2379",
    cluster_id=CLUSTER,
    member_id=mid(1),
    unproven_members=(ONE, TWO),
    supports_learners=False,
)


def at(*ns: int) -> tuple[str, ...]:
    return tuple(f"http://{ip(n)}:2379" for n in ns)


def without_statuses(view: View) -> View:
    return replace(view, statuses=())


def asked(view: View) -> tuple[str, ...]:
    return endpoints_to_query(without_statuses(view), POLICY)


def answered(view: View, ns: Iterable[int], *, members: Iterable[int]) -> View:
    reported = {r.endpoint: r for r in statuses_of([a_member(n) for n in members])}
    return replace(view, statuses=tuple(reported[each] for each in at(*ns)))


def test_instances_are_queried_in_a_fixed_order() -> None:
    instances = [an_instance(n) for n in (3, 1, 2)]
    assert asked(a_view(instances, no_record=True)) == at(1, 2, 3)
    other = Policy(client_scheme="https", client_port=4001)
    expected = tuple(f"https://{ip(n)}:4001" for n in (1, 2, 3))
    assert endpoints_to_query(without_statuses(a_view(instances, no_record=True)), other) == expected


def test_no_endpoint_is_queried_twice() -> None:
    view = a_view()
    assert endpoints_to_query(view, POLICY) == ()
    waiting = replace(view, statuses=view.statuses[:2])
    assert endpoints_to_query(waiting, POLICY) == at(3)


@pytest.mark.parametrize(
    "four",
    [
        an_instance(4, ec2="terminated"),
        an_instance(4, ec2="absent"),
        an_instance(4, address=None),
        an_instance(4, "Warmed:Pending:Wait"),
        an_instance(4, "Pending:Wait"),
        an_instance(4, "Pending"),
    ],
    ids=["terminated", "absent", "without an address", "in the warm pool", "launching", "booting"],
)
def test_instances_without_a_running_member_are_not_queried(four: object) -> None:
    assert asked(a_view([*map(an_instance, (1, 2, 3)), four], members=THREE)) == at(1, 2, 3)  # type: ignore[list-item]


@pytest.mark.parametrize("ec2", ["running", "stopped", "shutting-down", "unknown"])
def test_instances_that_may_run_are_queried(ec2: str) -> None:
    assert asked(a_view([*map(an_instance, (1, 2)), an_instance(3, ec2=ec2)])) == at(1, 2, 3)


def test_launching_instances_are_queried_before_the_cluster_has_formed_or_if_recorded() -> None:
    coming = [an_instance(n, "Pending:Wait") for n in (1, 2, 3)]
    assert asked(a_view(coming, no_record=True)) == at(1, 2, 3)
    assert asked(a_view(coming, record=a_cohort_record([1, 2]))) == at(1, 2, 3)
    assert asked(a_view(coming, record=a_record([a_member(2)]))) == at(2)


def test_recorded_members_outside_the_group_are_queried() -> None:
    instances = list(map(an_instance, (1, 2)))
    moved = [a_member(1), a_member(2), a_member(3, at=9)]
    assert asked(a_view(instances, members=moved, elsewhere={3: "running"})) == at(1, 2, 9)
    assert asked(a_view(instances, members=moved, elsewhere={3: "terminated"})) == at(1, 2)
    assert asked(a_view(instances, record=a_record(moved, state="retired"), elsewhere={3: "running"})) == at(1, 2)


def test_a_member_without_a_known_instance_is_queried_at_its_first_peer_url() -> None:
    record = a_record(THREE)
    entry = replace(record.members[2], instance=None, peer_urls=(f"http://{ip(8)}:2380", f"http://{ip(9)}:2380"))
    nowhere = replace(entry, peer_urls=())
    instances = list(map(an_instance, (1, 2)))
    for third, expected in ((entry, at(1, 2, 8)), (nowhere, at(1, 2))):
        assert asked(a_view(instances, record=replace(record, members=(*record.members[:2], third)))) == expected


def test_voters_that_only_etcd_lists_are_queried_next() -> None:
    instances = [*map(an_instance, (1, 2)), an_instance(3, "Pending:Wait")]
    behind = a_view(instances, record=a_record(THREE[:2]))
    assert asked(behind) == at(1, 2)
    reported = answered(behind, (1, 2), members=(1, 2, 3))
    assert endpoints_to_query(reported, POLICY) == at(3)
    assert endpoints_to_query(answered(behind, (1, 2), members=(1, 2)), POLICY) == ()


@pytest.mark.parametrize(
    "third",
    [an_instance(3, "Pending:Wait", ec2="terminated"), an_instance(4, "Pending:Wait")],
    ids=["has ended", "is not of the group"],
)
def test_only_running_instances_of_the_group_are_queried_next(third: object) -> None:
    behind = a_view([*map(an_instance, (1, 2)), third], record=a_record(THREE[:2]))  # type: ignore[list-item]
    assert endpoints_to_query(answered(behind, (1, 2), members=(1, 2, 3)), POLICY) == ()


def test_learners_that_only_etcd_lists_are_not_queried() -> None:
    behind = a_view([*map(an_instance, (1, 2)), an_instance(3, "Pending:Wait")], record=a_record(THREE[:2]))
    listed = [*THREE[:2], a_member(3, learner=True)]
    reported = replace(behind, statuses=statuses_of(listed)[:2])
    assert endpoints_to_query(reported, POLICY) == ()


def read(*statuses: MemberStatus, members: tuple[Member, ...] = THREE) -> Membership | None:
    return read_membership(a_view(members=members, statuses=statuses), CLUSTER)


def mute(reading: MemberStatus) -> MemberStatus:
    """The same answer, without a linearizable read."""
    return replace(reading, members=None)


def test_a_quorum_confirms_the_member_list() -> None:
    one, two, three = statuses_of(THREE)
    membership = read(replace(mute(three), leader_id=mid(3), raft_index=7), one, two)
    assert membership is not None
    assert membership.members == THREE
    assert membership.healthy == {mid(1), mid(2)}
    assert set(membership.responding) == {mid(1), mid(2), mid(3)}
    assert membership.leader == mid(1)
    assert {m: r.endpoint for m, r in membership.responding.items()} == {
        mid(n): f"http://10.0.0.{n}:2379" for n in (1, 2, 3)
    }
    assert membership.owners == {mid(n): iid(n) for n in (1, 2, 3)}
    assert membership.supports_learners


def test_the_leader_is_taken_from_a_member_that_serves_linearizable_reads() -> None:
    one, two, _ = statuses_of(THREE)
    membership = read(replace(one, leader_id=None), two)
    assert membership is not None
    assert membership.leader == mid(1)


def test_all_members_must_support_learners() -> None:
    one, two, three = statuses_of(THREE)
    membership = read(one, two, replace(three, supports_learners=False))
    assert membership is not None
    assert not membership.supports_learners


def test_there_is_no_membership_without_a_quorum() -> None:
    one, two, three = statuses_of(THREE)
    assert read(one, mute(two), mute(three)) is None


def test_there_is_no_membership_if_no_member_responds() -> None:
    assert read() is None


def test_learners_and_unlisted_members_do_not_count_for_the_quorum() -> None:
    members = (*THREE, a_member(4, learner=True))
    one, *_ = statuses_of(members)
    learner = replace(one, member_id=mid(4))
    stranger = replace(one, member_id=mid(9))
    assert read(one, learner, stranger, members=members) is None
    two = replace(one, member_id=mid(2))
    membership = read(one, two, learner, members=members)
    assert membership is not None
    assert membership.healthy == {mid(1), mid(2)}
    assert (membership.voters, membership.learners) == (THREE, members[3:])
    assert (membership.count_unresponsive(), membership.count_unresponsive(without=mid(3))) == (1, 0)


def test_responses_from_another_cluster_or_an_unknown_member_do_not_count() -> None:
    one, two, _ = statuses_of(THREE)
    assert read(one, replace(two, cluster_id=ClusterId(0xBAD))) is None
    assert read(one, replace(two, member_id=None)) is None


def test_the_order_of_a_member_list_does_not_matter() -> None:
    one, two, three = statuses_of(THREE)
    assert read(one, replace(two, members=THREE[::-1]), three) is not None
    assert read(one, replace(two, members=THREE[:2]), three) is None


def owner(member: Member, view: View) -> str | None:
    return owner_of(member, view)


def test_a_members_name_identifies_its_instance() -> None:
    assert owner(a_member(1, at=2), a_view()) == iid(1)


def test_an_unnamed_member_is_matched_to_its_instance_by_the_record_or_its_address() -> None:
    launching = [an_instance(4, "Pending:Wait")]
    dead = a_member(8, started=False, at=4)
    record = a_record([dead])
    assert owner(dead, a_view(launching, record=record)) == iid(8)
    blank = replace(record, members=(replace(record.members[0], instance=None),))
    assert owner(dead, a_view(launching, record=blank)) == iid(4)
    assert owner(dead, a_view(launching, no_record=True)) == iid(4)
    assert owner(a_member(8, name="i-xyz", at=4), a_view(launching, no_record=True)) == iid(4)
    assert owner(a_member(8, started=False), a_view(launching, no_record=True)) is None


@pytest.mark.parametrize(
    ("record", "statuses"),
    [
        (a_record([ONE, a_member(3)]), [LONE]),
        (a_record([ONE]), []),
        (a_record([ONE]), [LONE, replace(LONE, member_id=mid(2))]),
        (a_record([ONE]), [replace(LONE, member_id=mid(2))]),
        (a_record([ONE]), [replace(LONE, cluster_id=ClusterId(0xBAD))]),
        (a_record([ONE]), [replace(LONE, unproven_members=None)]),
        (a_record([ONE]), [replace(LONE, unproven_members=(ONE,))]),
        (a_record([ONE]), [replace(LONE, unproven_members=(TWO,))]),
        (a_record([ONE]), [replace(LONE, unproven_members=(ONE, TWO, a_member(3, started=False)))]),
        (a_record([ONE]), [replace(LONE, unproven_members=(ONE, a_member(2)))]),
    ],
    ids=[
        "two voters are recorded",
        "no answer",
        "two answer",
        "another member answers",
        "another cluster answers",
        "no list",
        "no second voter",
        "the only voter is not listed",
        "two more voters",
        "the second voter has started",
    ],
)
def test_the_list_of_a_single_voter_counts_only_if_it_has_exactly_one_new_voter(
    record: ClusterRecord, statuses: list[MemberStatus]
) -> None:
    assert read_unstarted_voter(a_view(record=record, statuses=statuses), record) is None
