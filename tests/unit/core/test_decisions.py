"""What the planner decides: a sentence, the view, and the whole decision."""

# ruff: noqa: E501 - a decision stands in one line

from __future__ import annotations

from dataclasses import replace
from itertools import zip_longest

import pytest

from etcd_aws_cluster.core.facts.etcd_alarms import write_fence
from etcd_aws_cluster.core.facts.model import (
    ClusterId,
    DataHash,
    EtcdAlarm,
    Instance,
    Member,
    MemberId,
    MemberStatus,
    Transition,
)
from etcd_aws_cluster.core.facts.policy import Policy
from etcd_aws_cluster.core.observation.view import View
from etcd_aws_cluster.core.stored.record import ClusterRecord, FinalSnapshot, Pause, Restore
from tests.builders import (
    ARN,
    CLUSTER,
    LAST,
    NOW,
    POLICY,
    SAVING,
    a_cohort_record,
    a_member,
    a_record,
    a_recorded,
    a_view,
    an_instance,
    decide,
    iid,
    mid,
    saving,
    statuses_of,
)

ONE, TWO, THREE, FOUR, FIVE = (a_member(n) for n in (1, 2, 3, 4, 5))
VOTERS = [ONE, TWO, THREE]
ALL_FIVE = [*VOTERS, FOUR, FIVE]
LEARNER = a_member(4, learner=True)
NEW_LEARNER = a_member(4, learner=True, started=False)
NEW_VOTER = a_member(4, started=False)
BY_HAND = replace(a_member(9, learner=True), name="by-hand")
BY_HAND_UNSTARTED = a_member(9, learner=True, started=False)
INITIAL = a_cohort_record([1, 2, 3])
FORMING = [ONE, TWO, a_member(3, started=False, name=iid(3))]  # an initial member has its name before it starts

JOIN_TIMEOUT = POLICY.join_timeout.total_seconds()
GATHER_WINDOW = POLICY.gather_window.total_seconds()
FORMATION_TIMEOUT = POLICY.formation_timeout.total_seconds()
REPLACEMENT_WAIT = POLICY.replacement_wait.total_seconds()
GRACE = POLICY.unresponsive_grace.total_seconds()

OTHER_ARN = ARN.replace("11112222", "99998888")
LONE = MemberStatus(
    endpoint="http://10.0.0.1:2379",
    cluster_id=CLUSTER,
    member_id=mid(1),
    unproven_members=(ONE, a_member(2, started=False)),
    supports_learners=False,
)
ALONE = MemberStatus(endpoint="http://10.0.0.3:2379", cluster_id=ClusterId(2), member_id=mid(9), members=(a_member(9),))
BUSY = MemberStatus(endpoint="http://10.0.0.3:2379", version="3.5.21", error="no answer")
BUSY_3_6 = replace(BUSY, version="3.6.14", cluster_id=CLUSTER, member_id=mid(3), leader_id=mid(1))
CUT_OFF = replace(BUSY_3_6, leader_id=None)
STRANGER = MemberStatus(endpoint="http://10.0.0.9:2379", cluster_id=ClusterId(0xBAD), member_id=mid(9))


def up(*ns: int, **facts: object) -> list[Instance]:
    return [an_instance(n, **facts) for n in ns]  # type: ignore[arg-type]


def launching(*ns: int, age_s: float = 1, **facts: object) -> list[Instance]:
    return [an_instance(n, "Pending:Wait", age_s=age_s, **facts) for n in ns]  # type: ignore[arg-type]


def terminating(*ns: int, **facts: object) -> list[Instance]:
    return [an_instance(n, "Terminating:Wait", **facts) for n in ns]  # type: ignore[arg-type]


def ended(*ns: int) -> dict[int, str]:
    return dict.fromkeys(ns, "terminated")


def unknown_instance(record: ClusterRecord) -> ClusterRecord:
    """The same record, without the instance of the last member."""
    return replace(record, members=(*record.members[:-1], replace(record.members[-1], instance=None)))


def no_etcd(instances: list[Instance], **facts: object) -> View:
    return a_view(instances, members=[], **facts)  # type: ignore[arg-type]


def no_record(instances: list[Instance], **facts: object) -> View:
    return no_etcd(instances, no_record=True, initial_cluster=None, **facts)


def without_learners(instances: list[Instance], members: list[Member], **facts: object) -> View:
    statuses = [replace(s, supports_learners=False) for s in statuses_of(members)]
    return a_view(instances, members=members, statuses=statuses, **facts)  # type: ignore[arg-type]


def with_alarm(view: View, kind: str, *, member: int = mid(1)) -> View:
    """An alarm about the first member, or about none."""
    alarm = EtcdAlarm(MemberId(member), kind)
    return replace(view, statuses=tuple(replace(s, alarms=(s.alarms or frozenset()) | {alarm}) for s in view.statuses))


def hashed(view: View, *values: int, revisions: tuple[int, ...] = (9, 9, 9)) -> View:
    """The first members have told these checksums of their data."""
    hashes = [DataHash(revision, 5, value) for revision, value in zip(revisions, values, strict=False)]
    statuses = (replace(s, data_hash=each) for s, each in zip_longest(view.statuses, hashes))
    return replace(view, statuses=tuple(statuses))


def with_unnamed_healthy_voter() -> View:
    """4 is healthy and has no name yet. 5 has not started."""
    members = [*VOTERS, NEW_VOTER, a_member(5, started=False)]
    view = without_learners([*up(1, 2, 3), *launching(4, 5)], members, desired=5)
    fourth = replace(view.statuses[0], endpoint="http://10.0.0.4:2379", member_id=mid(4))
    return replace(view, statuses=(*view.statuses, fourth))


def leader_1_leaves(*, ages: dict[int, float], applied: dict[int, int]) -> View:
    """Leader 1 leaves. The members have had these ages (s), and have applied so many log entries."""
    members = [a_member(n) for n in ages]
    entries = tuple(a_recorded(m, since_s=age) for m, age in zip(members, ages.values(), strict=True))
    return a_view(
        [*terminating(1), *up(*(n for n in ages if n != 1))],
        members=members,
        record=replace(a_record(members, leaving={1: 10}), members=entries),
        statuses=[replace(s, raft_index=applied.get(n, 0)) for n, s in zip(ages, statuses_of(members), strict=True)],
    )


def with_names(instances: list[Instance], *, voters: int = 3, silent: tuple[int, ...] = (), **facts: object) -> View:
    """Members with DNS names. Only the addresses at which they answer show on which instances they are."""
    members = [
        replace(a_member(n, name=f"infra{n}"), peer_urls=(f"http://etcd-{n}.internal:2380",))
        for n in range(1, voters + 1)
    ]
    answers = enumerate(statuses_of(members, silent=silent), start=1)
    statuses = [replace(s, endpoint=f"http://10.0.0.{n}:2379") for n, s in answers]
    record = a_record(members) if facts.pop("is_recorded", False) else None
    return a_view(instances, members=members, record=record, no_record=record is None, statuses=statuses, **facts)  # type: ignore[arg-type]


def with_unpublished_voter(voter: Member, instances: list[Instance], *, desired: int = 3, age_s: float = 0) -> View:
    """All voters are healthy, but etcd does not know the name or the client URLs of the first one yet."""
    members = (voter, TWO, THREE)
    statuses = [replace(s, members=members) for s in statuses_of(VOTERS)]
    return a_view(
        [*instances, *up(2, 3)],
        members=members,
        statuses=statuses,
        record=a_record(members, member_age_s=age_s),
        desired=desired,
    )


def new_voter_unresponsive(**facts: object) -> View:
    """1 is leaving. 4 has become a voter in its place, and does not answer."""
    instances = [*terminating(1), *up(2, 3), *launching(4)]
    since = facts.pop("since", {})
    record = a_record([*VOTERS, FOUR], unresponsive=since, leaving={1: 10})  # type: ignore[arg-type]
    return a_view(instances, members=[*VOTERS, FOUR], record=record, silent=[4], **facts)  # type: ignore[arg-type]


def paused(view: View, *, hours: float = 1) -> View:
    """The same view, with a pause that ends in so many hours."""
    return replace(view, stored=replace(view.stored, pause=Pause(until=NOW + hours * 3600, reason="disk test")))


Row = tuple[str, View, str]

SHUTDOWN: list[Row] = [
    (
        "a stale write is replaced first",
        a_view(launching(4), desired=0, deleting=True, has_stale_write=True),
        "PublishRecord(existing: i-01, i-02, i-03): STALE_WRITE",
    ),
    (
        "a stale write is replaced while the cluster forms",
        no_etcd(launching(1, 2, 3), record=INITIAL, has_stale_write=True),
        "PublishRecord(new: i-01 unstarted, i-02 unstarted, i-03 unstarted): STALE_WRITE",
    ),
    (
        "a warm-pool instance passes the launch hook",
        a_view([*up(1, 2, 3), an_instance(4, "Warmed:Pending:Wait")]),
        "CompleteLifecycleAction(i-04, LAUNCHING, CONTINUE): WARM_POOL i-04 in Warmed:Pending:Wait",
    ),
    (
        "a warm-pool instance passes the terminate hook after the launch hook",
        a_view([*up(1, 2, 3), an_instance(4, "Warmed:Pending:Wait")], completed=[(4, Transition.LAUNCHING)]),
        "CompleteLifecycleAction(i-04, TERMINATING, CONTINUE): WARM_POOL i-04 in Warmed:Pending:Wait",
    ),
    (
        "the record of a deleted group is retired first",
        a_view([*terminating(1), *launching(2)], deleting=True),
        "PublishRecord(retired: i-01, i-02, i-03): GROUP_SHUTDOWN",
    ),
    (
        "the instances of a deleted group terminate when its record is retired",
        no_etcd([*terminating(1), *launching(2)], deleting=True, record=a_cohort_record([1], state="retired")),
        "CompleteLifecycleAction(i-01, TERMINATING, CONTINUE): GROUP_SHUTDOWN i-01 in Terminating:Wait",
    ),
    (
        "the launches of a deleted group are abandoned at last",
        no_etcd(
            [*terminating(1), *launching(2)],
            deleting=True,
            record=a_cohort_record([1], state="retired"),
            completed=[(1, Transition.TERMINATING)],
        ),
        "CompleteLifecycleAction(i-02, LAUNCHING, ABANDON): GROUP_SHUTDOWN i-02 in Pending:Wait",
    ),
    ("a deleted group without instances is settled", no_record([], deleting=True), "Settled: GROUP_SHUTDOWN"),
    ("an empty group that wants no instances is settled", no_record([], desired=0), "Settled: GROUP_SHUTDOWN"),
    (
        "the launches of a group that never had a cluster and is scaled to zero are abandoned",
        no_record(launching(1), desired=0),
        "CompleteLifecycleAction(i-01, LAUNCHING, ABANDON): GROUP_SHUTDOWN i-01 in Pending:Wait",
    ),
    (
        "an instance that waits to join does not keep a group that is scaled to zero",
        no_etcd(launching(4), desired=0, record=a_record(VOTERS), elsewhere=ended(1, 2, 3)),
        "CompleteLifecycleAction(i-04, LAUNCHING, ABANDON): GROUP_SHUTDOWN i-04 in Pending:Wait",
    ),
    (
        "a group with an instance on standby is not released",
        a_view([an_instance(1, "Standby"), *terminating(2, 3)], desired=0),
        "PublishRecord(existing: i-01, i-02, i-03; i-02 leaving for 0 s; i-03 leaving for 0 s): TIMERS",
    ),
    (
        "a cluster that is scaled to zero shrinks to its instance on standby",
        a_view(
            [an_instance(1, "Standby"), *terminating(2, 3)],
            desired=0,
            record=a_record(VOTERS, leaving={2: 600, 3: 600}),
        ),
        "RemoveMember(102): INSTANCE_LEAVING 102 (i-02, peer-2)",
    ),
    (
        "a group that only looks empty is not released",
        a_view([], desired=0, elsewhere=dict.fromkeys((1, 2, 3), "running")),
        "Settled: SETTLED 3 voters, 0 desired",
    ),
    (
        "a group is not released while the instance of a member is unknown",
        a_view(terminating(1, 2), desired=0, record=unknown_instance(a_record(VOTERS))),
        "PublishRecord(existing: i-01, i-02, i-03; i-01 leaving for 0 s; i-02 leaving for 0 s): MEMBERS_CHANGED i-01=peer-1,i-02=peer-2,i-03=peer-3",
    ),
    (
        "deleting a group aborts the formation of its cluster",
        no_etcd([], record=INITIAL, elsewhere=ended(1, 2, 3), deleting=True),
        "ConcludeFormation(retired: i-01 unstarted, i-02 unstarted, i-03 unstarted): GROUP_SHUTDOWN",
    ),
    (
        "a new group with the same name aborts the formation of the old group's cluster",
        no_etcd([], record=INITIAL, elsewhere=ended(1, 2, 3), arn=OTHER_ARN),
        "ConcludeFormation(retired: i-01 unstarted, i-02 unstarted, i-03 unstarted): PREDECESSOR_DELETED group 11112222",
    ),
    (
        "the record of a deleted group with the same name is retired",
        a_view(launching(4, 5, 6), silent=[1, 2, 3], record=a_record(VOTERS, arn=OTHER_ARN), elsewhere=ended(1, 2, 3)),
        "PublishRecord(retired: i-01, i-02, i-03): PREDECESSOR_DELETED group 99998888",
    ),
    (
        "the record of a deleted group stays while one of its instances runs",
        a_view(launching(4, 5, 6), silent=[1, 2, 3], record=a_record(VOTERS, arn=OTHER_ARN), elsewhere={1: "running"}),
        "Refuse: QUORUM_LOST client-1: no answer; client-2: no answer; client-3: no answer (soon)",
    ),
]

FORMATION: list[Row] = [
    (
        "no cluster forms before EC2 shows an address",
        no_record(launching(1, address=None), desired=1),
        "Wait: GATHERING 0 of 1 are waiting (soon)",
    ),
    (
        "no cluster forms before all instances are waiting",
        no_record(launching(1, 2)),
        "Wait: GATHERING 2 of 3 are waiting",
    ),
    (
        "a cluster forms from exactly the desired instances",
        no_record([*launching(1, 2, 3, age_s=9), *launching(4)]),
        "FormCluster(new: i-01 unstarted, i-02 unstarted, i-03 unstarted): INSTANCES_COMPLETE 4 of 3 are waiting",
    ),
    (
        "a majority forms a cluster after the gather window",
        no_record([*launching(1), *launching(2, age_s=GATHER_WINDOW)]),
        "FormCluster(new: i-01 unstarted, i-02 unstarted): GATHER_WINDOW_OVER 2 of 3 are waiting",
    ),
    (
        "a minority forms no cluster after the gather window",
        no_record(launching(1, age_s=GATHER_WINDOW)),
        "Wait: GATHERING 1 of 3 are waiting",
    ),
    (
        "an instance without an address cannot form a cluster",
        no_record([*launching(1, 2), *launching(3, address=None)]),
        "Wait: GATHERING 2 of 3 are waiting (soon)",
    ),
    *(
        (
            f"no cluster forms while an instance in {state} may have data",
            no_record([*launching(1, 2, 3), an_instance(4, state)]),
            "Refuse: UNRESPONSIVE_IN_SERVICE i-04 (soon)",
        )
        for state in ("InService", "Standby", "EnteringStandby", "Detaching", "Terminating:Retained", "Quarantined")
    ),
    (
        "all instances that may have data are named",
        no_record([*up(1, 2), *launching(4)]),
        "Refuse: UNRESPONSIVE_IN_SERVICE i-01, i-02 (soon)",
    ),
    (
        "a retained instance that is terminated has no data",
        no_record([*launching(1, 2, 3), an_instance(4, "Terminating:Retained", ec2="terminated")]),
        "FormCluster(new: i-01 unstarted, i-02 unstarted, i-03 unstarted): INSTANCES_COMPLETE 3 of 3 are waiting",
    ),
    (
        "without a cluster, instances can terminate",
        no_record([*launching(1, 2), *terminating(3)]),
        "CompleteLifecycleAction(i-03, TERMINATING, CONTINUE): NOT_A_MEMBER i-03 in Terminating:Wait",
    ),
    (
        "a running cluster is adopted",
        a_view(no_record=True),
        "AdoptCluster(existing: i-01, i-02, i-03): CLUSTER_FOUND c1 at client-1",
    ),
    (
        "a running cluster is adopted if its members have other names",
        a_view(members=[a_member(n, name=f"infra{n}") for n in (1, 2, 3)], no_record=True),
        "AdoptCluster(existing: i-01, i-02, i-03): CLUSTER_FOUND c1 at client-1",
    ),
    (
        "a running cluster of one member is adopted",
        a_view(up(1), members=[ONE], no_record=True, desired=1),
        "AdoptCluster(existing: i-01): CLUSTER_FOUND c1 at client-1",
    ),
    (
        "a running cluster is not adopted without a quorum",
        a_view(members=ALL_FIVE, no_record=True, silent=[3, 4, 5]),
        "Refuse: QUORUM_LOST c1 at client-1, c1 at client-2 (soon)",
    ),
    (
        "two running clusters are refused",
        a_view(no_record=True, statuses=[*statuses_of([ONE]), STRANGER]),
        "Refuse: FOREIGN_CLUSTER bad at client-9, c1 at client-1",
    ),
    (
        "the controller waits while the cluster forms",
        no_etcd(launching(1, 2, 3), record=INITIAL),
        "Wait: FORMING (soon)",
    ),
    (
        "the controller waits if one member responds and one instance is terminated",
        a_view(
            launching(1, 2),
            record=INITIAL,
            elsewhere=ended(3),
            statuses=[replace(statuses_of([ONE])[0], leader_id=None, members=None)],
        ),
        "Wait: FORMING (soon)",
    ),
    (
        "a cluster has not formed without a leader",
        a_view(launching(1, 2, 3), record=INITIAL, leader=None),
        "Wait: FORMING (soon)",
    ),
    (
        "the controller waits for instances that EC2 does not show yet",
        no_etcd(launching(1, 2, 3, ec2="absent", address=None), record=INITIAL),
        "Wait: FORMING (soon)",
    ),
    (
        "an initial member with its own cluster does not block the others",
        a_view(launching(1, 2, 3), members=FORMING, record=INITIAL, statuses=[ALONE, *statuses_of(FORMING)[:2]]),
        "ConcludeFormation(existing: i-01, i-02, i-03 unstarted): FORMED",
    ),
    (
        "a minority is not a cluster, even beside another one",
        a_view(
            launching(1, 2, 3),
            members=FORMING,
            record=INITIAL,
            statuses=[ALONE, replace(statuses_of(FORMING)[0], members=None)],
        ),
        "Wait: FORMING (soon)",
    ),
    (
        "two other clusters beside a forming one are refused",
        a_view(
            launching(1, 2, 3), record=INITIAL, statuses=[STRANGER, replace(ALONE, endpoint="http://10.0.0.8:2379")]
        ),
        "Refuse: FOREIGN_CLUSTER expected bad, found 2 at client-8",
    ),
    (
        "a majority that is healthy makes a cluster",
        a_view(launching(1, 2, 3), members=FORMING, record=INITIAL),
        "ConcludeFormation(existing: i-01, i-02, i-03 unstarted): FORMED",
    ),
    (
        "members that are not initial members are refused",
        a_view(launching(1, 2, 3), members=[ONE, FOUR, FIVE], record=INITIAL),
        "Refuse: FOREIGN_CLUSTER not an initial member: 104 (i-04, peer-4), 105 (i-05, peer-5)",
    ),
    (
        "a cluster that does not form in time is abandoned",
        no_etcd(launching(1, 2, 3), record=a_cohort_record([1, 2, 3], age_s=FORMATION_TIMEOUT)),
        "ConcludeFormation(retired: i-01 unstarted, i-02 unstarted, i-03 unstarted): FORMATION_FAILED 3 of 3 instances are alive",
    ),
    (
        "a cluster that loses its majority while it forms is abandoned",
        no_etcd(launching(1), record=INITIAL, elsewhere=ended(2, 3)),
        "ConcludeFormation(retired: i-01 unstarted, i-02 unstarted, i-03 unstarted): FORMATION_FAILED 1 of 3 instances are alive",
    ),
    (
        "other instances can terminate while a cluster forms",
        no_etcd([*launching(1, 2, 3), *terminating(4)], record=INITIAL),
        "CompleteLifecycleAction(i-04, TERMINATING, CONTINUE): NOT_A_MEMBER i-04 in Terminating:Wait",
    ),
    (
        "an initial member cannot terminate while its cluster forms",
        no_etcd([*launching(1, 2), *terminating(3)], record=INITIAL),
        "Wait: FORMING (soon)",
    ),
    (
        "the launches of an abandoned cluster are abandoned",
        no_etcd(launching(1, 2), record=a_cohort_record([1, 2], state="retired")),
        "CompleteLifecycleAction(i-01, LAUNCHING, ABANDON): GENERATION_OVER i-01 in Pending:Wait",
    ),
    (
        "the terminating instances of an abandoned cluster can terminate",
        no_etcd([*terminating(3), *launching(4)], record=a_cohort_record([3], state="retired")),
        "CompleteLifecycleAction(i-03, TERMINATING, CONTINUE): GENERATION_OVER i-03 in Terminating:Wait",
    ),
    (
        "the next generation waits for the old instances to terminate",
        no_etcd(
            launching(4, 5, 6),
            record=a_cohort_record([1, 2, 3], state="retired"),
            elsewhere={**ended(1), 2: "shutting-down", 3: "running"},
        ),
        "Wait: GENERATION_ENDING i-02, i-03",
    ),
    (
        "the next generation waits for a member whose instance is unknown",
        no_etcd(
            launching(1, 2, 3), record=unknown_instance(a_record([a_member(7)], state="retired")), elsewhere=ended(7)
        ),
        "Wait: GENERATION_ENDING the member at peer-7",
    ),
    (
        "the next generation forms when all old instances are terminated",
        no_etcd(launching(4, 5, 6), record=a_cohort_record([1, 2, 3], state="retired"), elsewhere=ended(1, 2, 3)),
        "FormCluster(new: i-04 unstarted, i-05 unstarted, i-06 unstarted): INSTANCES_COMPLETE 3 of 3 are waiting",
    ),
    (
        "the next generation does not form while any etcd responds",
        a_view(launching(1, 2, 3), record=a_cohort_record([7], state="retired"), elsewhere=ended(7)),
        "Refuse: FOREIGN_CLUSTER c1 at client-1, c1 at client-2, c1 at client-3",
    ),
    (
        "an invalid record is not the same as no record",
        no_etcd(launching(1, 2, 3), error="the record has schema 9"),
        "Refuse: RECORD_UNUSABLE the record has schema 9",
    ),
    (
        "an existing cluster needs an ID",
        a_view(record=replace(a_record(VOTERS), cluster_id=None)),
        "Refuse: RECORD_UNUSABLE the record has the state 'existing' but no cluster_id",
    ),
]

JOINING: list[Row] = [
    (
        "a new instance joins as a learner",
        a_view([*up(1, 2, 3), *launching(4)]),
        "AddMember(i-04, peer-4, as learner): INSTANCE_LAUNCHED i-04",
    ),
    (
        "the oldest new instance joins first",
        a_view([*up(1, 2, 3), *launching(4, age_s=10), *launching(5, age_s=20)], desired=5),
        "AddMember(i-05, peer-5, as learner): INSTANCE_LAUNCHED i-05",
    ),
    (
        "a new member is published at once",
        a_view([*up(1, 2, 3), *launching(4)], members=[*VOTERS, NEW_LEARNER], record=a_record(VOTERS)),
        "PublishRecord(existing: i-01, i-02, i-03, i-04 learner unstarted): MEMBERS_CHANGED i-01=peer-1,i-02=peer-2,i-03=peer-3,i-04=peer-4",
    ),
    (
        "a learner that has not started is not promoted, and no second one is added",
        a_view([*up(1, 2, 3), *launching(4), *launching(5, age_s=5000)], members=[*VOTERS, NEW_LEARNER], desired=5),
        "Wait: LEARNER_CATCHING_UP 104 (unnamed, peer-4) (soon)",
    ),
    (
        "an unresponsive learner is not promoted",
        a_view([*up(1, 2, 3), *launching(4)], members=[*VOTERS, LEARNER], silent=[4]),
        "Wait: LEARNER_CATCHING_UP 104 (i-04, peer-4) (soon)",
    ),
    (
        "a learner that responds is promoted",
        a_view([*up(1, 2, 3), *launching(4)], members=[*VOTERS, LEARNER]),
        "PromoteMember(104): LEARNER_READY 104 (i-04, peer-4)",
    ),
    (
        "a learner that was added by hand stays one",
        a_view(members=[*VOTERS, BY_HAND], record=unknown_instance(a_record([*VOTERS, BY_HAND]))),
        "Wait: LEARNER_CATCHING_UP 109 (by-hand, peer-9) (soon)",
    ),
    (
        "a learner that was added by hand is removed after the join timeout",
        a_view(
            members=[*VOTERS, BY_HAND], record=unknown_instance(a_record([*VOTERS, BY_HAND], member_age_s=JOIN_TIMEOUT))
        ),
        "RemoveMember(109): LEARNER_OVERDUE 109 (by-hand, peer-9)",
    ),
    (
        "a learner that was added by hand and never starts is removed",
        a_view(
            members=[*VOTERS, BY_HAND_UNSTARTED],
            record=unknown_instance(a_record([*VOTERS, BY_HAND_UNSTARTED], member_age_s=JOIN_TIMEOUT)),
        ),
        "RemoveMember(109): LEARNER_OVERDUE 109 (unnamed, peer-9)",
    ),
    (
        "a learner is not promoted while a voter is unresponsive",
        a_view(
            [*up(1, 2, 3), *launching(4, 5)],
            members=[*VOTERS, LEARNER],
            silent=[3],
            record=a_record([*VOTERS, LEARNER], unresponsive={3: 1}),
        ),
        "Refuse: QUORUM_AT_RISK promoting 104 (i-04, peer-4) (soon)",
    ),
    (
        "a learner is not promoted while a voter on standby is unresponsive",
        a_view([*up(1, 2), an_instance(3, "Standby"), *launching(4)], members=[*VOTERS, LEARNER], silent=[3]),
        "Refuse: QUORUM_AT_RISK promoting 104 (i-04, peer-4) (soon)",
    ),
    (
        "an unresponsive voter is replaced before a learner is promoted",
        a_view(
            [*up(1, 2, 3), *launching(4, 5)],
            members=[*VOTERS, LEARNER],
            silent=[3],
            record=a_record([*VOTERS, LEARNER], unresponsive={3: 1000}),
        ),
        "MarkUnhealthy(i-03): UNRESPONSIVE i-03 since 13:30:00 UTC",
    ),
    (
        "an unresponsive voter that is leaving is removed before a learner is promoted",
        a_view([*up(1, 2), *terminating(3), *launching(4, 5)], members=[*VOTERS, LEARNER], silent=[3]),
        "RemoveMember(103): INSTANCE_LEAVING 103 (i-03, peer-3)",
    ),
    (
        "a voter that has caught up goes into service",
        a_view([*up(1, 2, 3), *launching(4)], members=[*VOTERS, FOUR]),
        "CompleteLifecycleAction(i-04, LAUNCHING, CONTINUE): CAUGHT_UP_VOTER i-04 in Pending:Wait",
    ),
    (
        "a voter goes into service before the new member list is published",
        a_view([*up(1, 2, 3), *launching(4)], members=[*VOTERS, FOUR], record=a_record(VOTERS)),
        "CompleteLifecycleAction(i-04, LAUNCHING, CONTINUE): CAUGHT_UP_VOTER i-04 in Pending:Wait",
    ),
    (
        "an unresponsive voter does not go into service",
        a_view([*up(1, 2, 3), *launching(4)], members=[*VOTERS, FOUR], silent=[4]),
        "PublishRecord(existing: i-01, i-02, i-03, i-04; i-04 unresponsive for 0 s): TIMERS",
    ),
    (
        "no hook is completed twice",
        a_view(
            [*up(1, 2, 3), *launching(4)], members=[*VOTERS, FOUR], completed=[(4, Transition.LAUNCHING)], desired=4
        ),
        "Settled: SETTLED 4 voters, 4 desired",
    ),
    (
        "the launch of a terminated instance is abandoned",
        a_view([*up(1, 2, 3), *launching(4, ec2="terminated")]),
        "CompleteLifecycleAction(i-04, LAUNCHING, ABANDON): INSTANCE_TERMINATED i-04 in Pending:Wait",
    ),
    (
        "the launch of an instance that is shutting down is abandoned",
        a_view([*up(1, 2, 3), *launching(4, ec2="shutting-down")]),
        "CompleteLifecycleAction(i-04, LAUNCHING, ABANDON): INSTANCE_TERMINATED i-04 in Pending:Wait",
    ),
    (
        "an instance without an address is not added",
        a_view([*up(1, 2), *launching(4, address=None)], members=VOTERS[:2]),
        "Wait: VOTERS_MISSING 1 missing (soon)",
    ),
    (
        "an instance that EC2 does not show is not added",
        a_view([*up(1, 2, 3), *launching(4, ec2="absent")]),
        "Wait: VOTERS_MISSING 0 missing (soon)",
    ),
    (
        "an instance that has stopped is not added",
        a_view([*up(1, 2, 3), *launching(4, ec2="stopped")], desired=1),
        "Wait: VOTERS_MISSING 0 missing (soon)",
    ),
    (
        "no member is added while one of three voters is unresponsive",
        a_view([*up(1, 2, 3), *launching(4)], silent=[3], record=a_record(VOTERS, unresponsive={3: 1})),
        "Refuse: QUORUM_AT_RISK adding i-04 (soon)",
    ),
    (
        "no member is added if another one has its peer URL",
        a_view([*up(1, 2, 3), *launching(4)], members=[ONE, TWO, a_member(3, at=4)]),
        "Refuse: PEER_URL_TAKEN peer-4 belongs to 103 (i-03, peer-4)",
    ),
    (
        "no member is added if the record has no room",
        a_view([*up(1, 2, 3), *launching(4)], record=replace(a_record(VOTERS), token="t" * 3_000)),
        "Refuse: RECORD_FULL i-04",
    ),
    (
        "the launch of an overdue learner is abandoned",
        a_view(
            [*up(1, 2, 3), *launching(4)],
            members=[*VOTERS, NEW_LEARNER],
            record=a_record([*VOTERS, NEW_LEARNER], member_age_s=JOIN_TIMEOUT),
        ),
        "CompleteLifecycleAction(i-04, LAUNCHING, ABANDON): LEARNER_OVERDUE i-04 in Pending:Wait",
    ),
    (
        "an overdue learner stays if its launch could not be abandoned",
        a_view(
            [*up(1, 2, 3), *launching(4)],
            members=[*VOTERS, NEW_LEARNER],
            record=a_record([*VOTERS, NEW_LEARNER], member_age_s=JOIN_TIMEOUT),
            completed=[(4, Transition.LAUNCHING)],
        ),
        "Wait: LEARNER_OVERDUE 104 (unnamed, peer-4)",
    ),
    (
        "an overdue learner is removed when its launch is abandoned",
        a_view(
            [*up(1, 2, 3), *launching(4)],
            members=[*VOTERS, NEW_LEARNER],
            record=a_record([*VOTERS, NEW_LEARNER], member_age_s=JOIN_TIMEOUT),
            completed=[(4, Transition.LAUNCHING)],
            abandoned=[4],
        ),
        "RemoveMember(104): INSTANCE_LEAVING 104 (unnamed, peer-4)",
    ),
    (
        "an instance whose launch is abandoned does not join again",
        a_view([*up(1, 2, 3), *launching(4)], completed=[(4, Transition.LAUNCHING)], abandoned=[4]),
        "Settled: SETTLED 3 voters, 3 desired",
    ),
    (
        "an overdue learner without a launch is removed",
        a_view(members=[*VOTERS, NEW_LEARNER], record=a_record([*VOTERS, NEW_LEARNER], member_age_s=JOIN_TIMEOUT)),
        "RemoveMember(104): LEARNER_OVERDUE 104 (unnamed, peer-4)",
    ),
    (
        "the launch of an instance with a cluster of its own is abandoned",
        a_view(
            [*up(1, 2, 3), *launching(4)],
            members=[*VOTERS, NEW_LEARNER],
            statuses=[*statuses_of([*VOTERS, NEW_LEARNER])[:3], replace(STRANGER, endpoint="http://10.0.0.4:2379")],
        ),
        "CompleteLifecycleAction(i-04, LAUNCHING, ABANDON): FOREIGN_CLUSTER i-04 in Pending:Wait",
    ),
    (
        "a learner is not affected by a cluster on another new instance",
        a_view(
            [*up(1, 2, 3), *launching(4, 5)],
            members=[*VOTERS, NEW_LEARNER],
            statuses=[*statuses_of([*VOTERS, NEW_LEARNER])[:3], replace(STRANGER, endpoint="http://10.0.0.5:2379")],
        ),
        "Wait: LEARNER_CATCHING_UP 104 (unnamed, peer-4) (soon)",
    ),
    (
        "the learner of a terminating instance is removed",
        a_view([*up(1, 2, 3), *terminating(4)], members=[*VOTERS, LEARNER]),
        "RemoveMember(104): INSTANCE_LEAVING 104 (i-04, peer-4)",
    ),
]

WITHOUT_LEARNERS: list[Row] = [
    (
        "without learners, a new instance joins as a voter",
        without_learners([*up(1, 2, 3), *launching(4)], VOTERS),
        "AddMember(i-04, peer-4, as voter): INSTANCE_LAUNCHED i-04",
    ),
    (
        "the second voter is not added before its host is up",
        without_learners([*up(1), *launching(2)], [ONE], desired=2),
        "Wait: HOST_NOT_UP i-02",
    ),
    (
        "the second voter is added when its host is up",
        without_learners([*up(1), *launching(2)], [ONE], desired=2, hosts_up=[2]),
        "AddMember(i-02, peer-2, as voter): INSTANCE_LAUNCHED i-02",
    ),
    (
        "the second voter is published so that it can start",
        a_view([*up(1), *launching(2)], record=a_record([ONE]), statuses=[LONE]),
        "PublishRecord(existing: i-01, i-02 unstarted; i-01 unresponsive for 0 s): MEMBERS_CHANGED",
    ),
    (
        "a healthy voter without a name does not hide the next one that starts",
        with_unnamed_healthy_voter(),
        "Wait: MEMBER_STARTING 105 (unnamed, peer-5) (soon)",
    ),
    (
        "no voter is added while the previous voter is starting",
        without_learners([*up(1, 2, 3), *launching(4, 5)], [*VOTERS, NEW_VOTER], desired=5),
        "Wait: MEMBER_STARTING 104 (unnamed, peer-4) (soon)",
    ),
]

DNS_NAMES: list[Row] = [
    (
        "a cluster with DNS names is adopted with its instances",
        with_names(up(1, 2, 3)),
        "AdoptCluster(existing: i-01, i-02, i-03): CLUSTER_FOUND c1 at client-1",
    ),
    (
        "an adopted cluster with DNS names is settled",
        with_names(up(1, 2, 3), is_recorded=True),
        "Settled: SETTLED 3 voters, 3 desired",
    ),
    (
        "an instance whose member has a DNS name does not terminate with it",
        with_names([*terminating(1), *up(2, 3)], is_recorded=True, desired=2),
        "MoveLeadership(101, 103): LEADER_LEAVING 101 (infra1, http://etcd-1.internal:2380) to 103 (infra3, http://etcd-3.internal:2380)",
    ),
    *(
        (
            f"a cluster is not adopted while an instance in {state} may have an unknown member",
            with_names([*up(1, 2), an_instance(3, state)], silent=(3,)),
            "Refuse: HOST_UNKNOWN 103 (infra3, http://etcd-3.internal:2380) may be on i-03 (soon)",
        )
        for state in ("InService", "Standby", "Terminating:Wait", "Quarantined")
    ),
    (
        "all unknown members and their possible instances are named",
        with_names(up(1, 2, 3, 4, 5), voters=5, silent=(4, 5)),
        "Refuse: HOST_UNKNOWN 104 (infra4, http://etcd-4.internal:2380), 105 (infra5, http://etcd-5.internal:2380) may be on i-04, i-05 (soon)",
    ),
    (
        "a cluster is adopted if its unknown member can be on no instance",
        with_names([*up(1, 2), *launching(4), an_instance(5, "Warmed:Stopped")], silent=(3,)),
        "AdoptCluster(existing: i-01, i-02, unknown): CLUSTER_FOUND c1 at client-1",
    ),
]

NO_NAME, NO_CLIENT_URLS = replace(ONE, name=""), replace(ONE, client_urls=())
UNPUBLISHED: list[Row] = [
    (
        "a healthy voter without a name stays",
        with_unpublished_voter(NO_NAME, up(1), age_s=JOIN_TIMEOUT),
        "Settled: SETTLED 3 voters, 3 desired",
    ),
    (
        "a healthy voter without client URLs stays",
        with_unpublished_voter(NO_CLIENT_URLS, up(1), age_s=JOIN_TIMEOUT),
        "Settled: SETTLED 3 voters, 3 desired",
    ),
    (
        "a healthy voter without a name can leave",
        with_unpublished_voter(NO_NAME, terminating(1), age_s=JOIN_TIMEOUT, desired=2),
        "MoveLeadership(101, 103): LEADER_LEAVING 101 (unnamed, peer-1) to 103 (i-03, peer-3)",
    ),
    (
        "a healthy voter without client URLs can leave",
        with_unpublished_voter(NO_CLIENT_URLS, terminating(1), age_s=JOIN_TIMEOUT, desired=2),
        "MoveLeadership(101, 103): LEADER_LEAVING 101 (i-01, peer-1) to 103 (i-03, peer-3)",
    ),
    (
        "a healthy voter without a name does not go into service",
        with_unpublished_voter(NO_NAME, launching(1)),
        "Wait: VOTERS_MISSING 0 missing",
    ),
    (
        "the launch of an overdue voter without a name is abandoned",
        with_unpublished_voter(NO_NAME, launching(1), age_s=JOIN_TIMEOUT),
        "CompleteLifecycleAction(i-01, LAUNCHING, ABANDON): LEARNER_OVERDUE i-01 in Pending:Wait",
    ),
]

LEAVING: list[Row] = [
    (
        "a timer starts when a voter's instance is leaving",
        a_view([*up(1, 2), *terminating(3)]),
        "PublishRecord(existing: i-01, i-02, i-03; i-03 leaving for 0 s): TIMERS",
    ),
    (
        "the timer is cleared if the voter stays",
        a_view(record=a_record(VOTERS, leaving={3: 5})),
        "PublishRecord(existing: i-01, i-02, i-03): TIMERS",
    ),
    (
        "leaving voters wait for their replacements",
        a_view([*up(1), *terminating(2, 3)], record=a_record(VOTERS, leaving={2: 5, 3: 5})),
        "Wait: REPLACEMENT_EXPECTED 102 (i-02, peer-2), 103 (i-03, peer-3)",
    ),
    (
        "a replacement joins while the leaving voter waits",
        a_view([*up(1, 2), *terminating(3), *launching(4)], record=a_record(VOTERS, leaving={3: 5})),
        "AddMember(i-04, peer-4, as learner): INSTANCE_LAUNCHED i-04",
    ),
    (
        "a leaving voter is removed when its replacement votes",
        a_view([*up(1, 2, 4), *terminating(3)], members=[*VOTERS, FOUR]),
        "RemoveMember(103): INSTANCE_LEAVING 103 (i-03, peer-3)",
    ),
    (
        "a voter whose root volume is replaced has no replacement, and is removed at once",
        a_view([*up(1, 2), an_instance(3, "ReplacingRootVolume:Wait")], record=a_record(VOTERS, leaving={3: 5})),
        "RemoveMember(103): INSTANCE_LEAVING 103 (i-03, peer-3)",
    ),
    (
        "a leaving voter is removed when it has waited too long",
        a_view([*up(1, 2), *terminating(3)], record=a_record(VOTERS, leaving={3: REPLACEMENT_WAIT})),
        "RemoveMember(103): INSTANCE_LEAVING 103 (i-03, peer-3)",
    ),
    (
        "a smaller group needs no replacements, and loses one voter at a time",
        a_view([*up(1, 2, 3), *terminating(4, 5)], members=ALL_FIVE),
        "RemoveMember(104): INSTANCE_LEAVING 104 (i-04, peer-4)",
    ),
    (
        "a group can shrink to one voter",
        a_view([*up(1), *terminating(2)], members=VOTERS[:2], desired=1),
        "RemoveMember(102): INSTANCE_LEAVING 102 (i-02, peer-2)",
    ),
    (
        "the last voter is never removed",
        a_view(terminating(1), members=[ONE], record=a_record([ONE], leaving={1: 10_000}), desired=1),
        "Refuse: LAST_VOTER removing 101 (i-01, peer-1)",
    ),
    (
        "a leader transfers leadership to a healthy voter that stays",
        a_view(
            [*terminating(1), *up(2, 3, 4)],
            members=[*VOTERS, FOUR],
            silent=[4],
            record=a_record([*VOTERS, FOUR], unresponsive={4: 1}, leaving={1: 10_000}),
        ),
        "MoveLeadership(101, 103): LEADER_LEAVING 101 (i-01, peer-1) to 103 (i-03, peer-3)",
    ),
    (
        "the newest voter becomes leader, because it will be replaced last",
        leader_1_leaves(ages={1: 90, 2: 30, 3: 60, 4: 50}, applied={2: 10, 3: 10, 4: 10}),
        "MoveLeadership(101, 102): LEADER_LEAVING 101 (i-01, peer-1) to 102 (i-02, peer-2)",
    ),
    (
        "the next leader can be 1000 log entries behind",
        leader_1_leaves(ages={1: 90, 2: 30, 3: 60, 4: 70}, applied={2: 4000, 3: 4500, 4: 5000}),
        "MoveLeadership(101, 102): LEADER_LEAVING 101 (i-01, peer-1) to 102 (i-02, peer-2)",
    ),
    (
        "the next leader cannot be further behind",
        leader_1_leaves(ages={1: 90, 2: 30, 3: 60, 4: 70}, applied={2: 3999, 3: 4500, 4: 5000}),
        "MoveLeadership(101, 103): LEADER_LEAVING 101 (i-01, peer-1) to 103 (i-03, peer-3)",
    ),
    (
        "if the transfer fails, the leader is removed",
        a_view([*terminating(1), *up(2, 3, 4)], members=[*VOTERS, FOUR], transfer_failed=True),
        "RemoveMember(101): INSTANCE_LEAVING 101 (i-01, peer-1)",
    ),
    (
        "an unresponsive leader is removed at once",
        a_view([*terminating(1), *up(2, 3)], silent=[1]),
        "RemoveMember(101): INSTANCE_LEAVING 101 (i-01, peer-1)",
    ),
    (
        "the leader leaves last",
        a_view([*terminating(1, 2), *up(3, 4, 5)], members=ALL_FIVE),
        "RemoveMember(102): INSTANCE_LEAVING 102 (i-02, peer-2)",
    ),
    (
        "an unresponsive voter leaves first, without a replacement",
        a_view([*up(1), *terminating(2, 3)], silent=[3]),
        "RemoveMember(103): INSTANCE_LEAVING 103 (i-03, peer-3)",
    ),
    (
        "a healthy voter stays while its removal could cost the quorum",
        a_view(
            [*up(1), an_instance(2, "Standby"), *terminating(3), *launching(4)],
            silent=[2],
            record=a_record(VOTERS, leaving={3: 10_000}),
        ),
        "Refuse: QUORUM_AT_RISK removing 103 (i-03, peer-3) (soon)",
    ),
    (
        "an unresponsive voter is replaced while another voter has to stay for it",
        a_view(
            [*up(1, 2), *terminating(3)],
            silent=[2],
            record=a_record(VOTERS, leaving={3: 10_000}, unresponsive={2: GRACE}),
        ),
        "MarkUnhealthy(i-02): UNRESPONSIVE i-02 since 13:44:40 UTC",
    ),
    (
        "an instance without a member can terminate",
        a_view([*up(1, 2, 3), *terminating(4)]),
        "CompleteLifecycleAction(i-04, TERMINATING, CONTINUE): NOT_A_MEMBER i-04 in Terminating:Wait",
    ),
    (
        "a member stays until its instance waits at the hook",
        a_view([*up(1, 2, 4), an_instance(3, "Terminating")], members=[*VOTERS, FOUR]),
        "Wait: REPLACEMENT_EXPECTED 103 (i-03, peer-3)",
    ),
    (
        "a timer starts when a voter is returning to the warm pool",
        a_view([*up(1, 2), an_instance(3, "Warmed:Pending:Wait")]),
        "PublishRecord(existing: i-01, i-02, i-03; i-03 leaving for 0 s): TIMERS",
    ),
    (
        "a voter returning to the warm pool is removed when it has waited too long",
        a_view(
            [*up(1, 2), an_instance(3, "Warmed:Pending:Wait")], record=a_record(VOTERS, leaving={3: REPLACEMENT_WAIT})
        ),
        "RemoveMember(103): INSTANCE_LEAVING 103 (i-03, peer-3)",
    ),
    (
        "a voter returning to the warm pool is removed when its replacement votes",
        a_view([*up(1, 2, 4), an_instance(3, "Warmed:Pending:Wait")], members=[*VOTERS, FOUR]),
        "RemoveMember(103): INSTANCE_LEAVING 103 (i-03, peer-3)",
    ),
    *(
        (
            f"an instance in {state} changes nothing",
            a_view([*up(1, 2, 3), an_instance(4, state)]),
            "Settled: SETTLED 3 voters, 3 desired",
        )
        for state in ("Warmed:Stopped", "Warmed:Running", "Warmed:Terminating", "Quarantined")
    ),
]

ENDED: list[Row] = [
    *(
        (
            f"the member of an instance that is {state} is removed",
            a_view(up(1, 2), elsewhere={3: state}, silent=[3]),
            "RemoveMember(103): INSTANCE_TERMINATED 103 (i-03, peer-3)",
        )
        for state in ("terminated", "shutting-down", "absent")
    ),
    *(
        (
            f"the member of an instance that is {state} stays",
            a_view(up(1, 2), elsewhere={3: state}, silent=[3]),
            "Settled: SETTLED 3 voters, 3 desired",
        )
        for state in ("running", "stopped", "stopping", "unknown")
    ),
    (
        "a member that responds stays, whatever EC2 reports",
        a_view(up(1, 2), elsewhere=ended(3)),
        "Settled: SETTLED 3 voters, 3 desired",
    ),
    *(
        (
            f"the member of an instance in {state} stays",
            a_view([*up(1, 2), an_instance(3, state)], silent=[3]),
            "Settled: SETTLED 3 voters, 3 desired",
        )
        for state in ("Standby", "EnteringStandby", "Detaching", "Terminating:Retained", "SomethingNew")
    ),
    (
        "a member with the peer URL of a new instance is removed first",
        a_view(
            [*up(1, 2, 3), *launching(4)],
            members=[*VOTERS, a_member(8), a_member(9, at=4)],
            elsewhere=ended(8, 9),
            silent=[8, 9],
        ),
        "RemoveMember(109): INSTANCE_TERMINATED 109 (i-09, peer-4)",
    ),
    (
        "the learner of a terminated instance is removed before a voter",
        a_view(up(1, 2), members=[*VOTERS, LEARNER], elsewhere=ended(3, 4), silent=[3, 4]),
        "RemoveMember(104): INSTANCE_TERMINATED 104 (i-04, peer-4)",
    ),
    (
        "a new member list is published before a member is removed",
        a_view(
            [*up(1, 2), *launching(4)],
            members=[*VOTERS, NEW_LEARNER],
            record=a_record(VOTERS),
            elsewhere=ended(3),
            silent=[3],
        ),
        "PublishRecord(existing: i-01, i-02, i-03, i-04 learner unstarted): MEMBERS_CHANGED i-01=peer-1,i-02=peer-2,i-03=peer-3,i-04=peer-4",
    ),
]

UNRESPONSIVE: list[Row] = [
    (
        "a timer starts when a voter becomes unresponsive",
        a_view(silent=[3]),
        "PublishRecord(existing: i-01, i-02, i-03; i-03 unresponsive for 0 s): TIMERS",
    ),
    (
        "the timer is cleared when the voter responds again",
        a_view(record=a_record(VOTERS, unresponsive={3: 10})),
        "PublishRecord(existing: i-01, i-02, i-03): TIMERS",
    ),
    (
        "nothing happens in the grace period",
        a_view(
            up(1, 2, 3, 4, 5),
            members=ALL_FIVE,
            silent=[4, 5],
            record=a_record(ALL_FIVE, unresponsive={4: 1, 5: 1}),
            desired=5,
        ),
        "Wait: GRACE_PERIOD i-04, i-05 (soon)",
    ),
    (
        "the instance of an unresponsive voter is replaced after the grace period",
        a_view(silent=[3], record=a_record(VOTERS, unresponsive={3: GRACE})),
        "MarkUnhealthy(i-03): UNRESPONSIVE i-03 since 13:44:40 UTC",
    ),
    (
        "an unresponsive voter is not replaced if the run has just begun",
        a_view(silent=[3], record=a_record(VOTERS, unresponsive={3: GRACE}), run_age_s=4.9),
        "Wait: GRACE_PERIOD i-03 (soon)",
    ),
    (
        "an unresponsive voter is replaced when the run has lasted five seconds",
        a_view(silent=[3], record=a_record(VOTERS, unresponsive={3: GRACE}), run_age_s=5),
        "MarkUnhealthy(i-03): UNRESPONSIVE i-03 since 13:44:40 UTC",
    ),
    (
        "a busy database has a longer grace period",
        a_view(statuses=[*statuses_of(VOTERS)[:2], BUSY], record=a_record(VOTERS, unresponsive={3: 5 * GRACE - 1})),
        "Wait: GRACE_PERIOD i-03 (soon)",
    ),
    (
        "a busy database of etcd 3.6, which still reports its status, has a longer grace period",
        a_view(statuses=[*statuses_of(VOTERS)[:2], BUSY_3_6], record=a_record(VOTERS, unresponsive={3: 5 * GRACE - 1})),
        "Wait: GRACE_PERIOD i-03 (soon)",
    ),
    (
        "a member that is cut off from the others has the normal grace period",
        a_view(statuses=[*statuses_of(VOTERS)[:2], CUT_OFF], record=a_record(VOTERS, unresponsive={3: GRACE})),
        "MarkUnhealthy(i-03): UNRESPONSIVE i-03 since 13:44:40 UTC",
    ),
    (
        "a busy database is replaced after five grace periods",
        a_view(statuses=[*statuses_of(VOTERS)[:2], BUSY], record=a_record(VOTERS, unresponsive={3: 5 * GRACE})),
        "MarkUnhealthy(i-03): UNRESPONSIVE i-03 since 13:36:40 UTC",
    ),
    (
        "an unresponsive voter is replaced while a new instance has to wait for that",
        a_view([*up(1, 2, 3), *launching(4)], silent=[3], record=a_record(VOTERS, unresponsive={3: 1000})),
        "MarkUnhealthy(i-03): UNRESPONSIVE i-03 since 13:30:00 UTC",
    ),
    (
        "the timer of an unresponsive voter starts before a new instance joins",
        a_view([*up(1, 2, 3, 4, 5), *launching(6)], members=ALL_FIVE, silent=[5], desired=5),
        "PublishRecord(existing: i-01, i-02, i-03, i-04, i-05; i-05 unresponsive for 0 s): TIMERS",
    ),
    (
        "an unresponsive voter is replaced before a new instance joins",
        a_view(
            [*up(1, 2, 3, 4, 5), *launching(6)],
            members=ALL_FIVE,
            silent=[5],
            desired=5,
            record=a_record(ALL_FIVE, unresponsive={5: 1000}),
        ),
        "MarkUnhealthy(i-05): UNRESPONSIVE i-05 since 13:30:00 UTC",
    ),
    (
        "one instance is replaced at a time",
        a_view(
            [*up(1, 2, 3, 5), *up(4, is_healthy=False)],
            members=ALL_FIVE,
            silent=[4, 5],
            desired=5,
            record=a_record(ALL_FIVE, unresponsive={4: 1000, 5: 1000}),
        ),
        "Wait: ONE_AT_A_TIME before i-05 is replaced",
    ),
    (
        "the voter of an unhealthy instance is removed when the replacement is waiting",
        a_view(
            [*up(1, 2, 3, 5), *up(4, is_healthy=False), *launching(6)],
            members=ALL_FIVE,
            silent=[4, 5],
            desired=5,
            record=a_record(ALL_FIVE, unresponsive={4: 1000, 5: 1000}),
        ),
        "RemoveMember(104): UNRESPONSIVE 104 (i-04, peer-4)",
    ),
    (
        "an unhealthy instance that is terminated blocks no other replacement",
        a_view(
            [*up(1, 2, 3, 5), *up(4, is_healthy=False, ec2="terminated")],
            members=[*VOTERS, FIVE],
            silent=[5],
            desired=5,
            record=a_record([*VOTERS, FIVE], unresponsive={4: 1000, 5: 1000}),
        ),
        "MarkUnhealthy(i-05): UNRESPONSIVE i-05 since 13:30:00 UTC",
    ),
    (
        "an unhealthy instance that is leaving blocks no other replacement",
        a_view(
            [*up(1, 3), *terminating(2, is_healthy=False)],
            silent=[3],
            record=a_record(VOTERS, unresponsive={3: 1000}, leaving={2: 9000}),
        ),
        "MarkUnhealthy(i-03): UNRESPONSIVE i-03 since 13:30:00 UTC",
    ),
    (
        "an instance in service without a member is replaced",
        a_view(members=VOTERS[:2], record=a_record(VOTERS[:2], unresponsive={3: 1000})),
        "MarkUnhealthy(i-03): NO_MEMBER i-03 since 13:30:00 UTC",
    ),
    (
        "a timer starts when a new voter becomes unresponsive",
        new_voter_unresponsive(),
        "PublishRecord(existing: i-01, i-02, i-03, i-04; i-04 unresponsive for 0 s; i-01 leaving for 10 s): TIMERS",
    ),
    (
        "an unresponsive new voter replaces no other",
        new_voter_unresponsive(since={4: 1}),
        "Wait: REPLACEMENT_EXPECTED 101 (i-01, peer-1) (soon)",
    ),
    (
        "the launch of an unresponsive new voter is abandoned after the grace period",
        new_voter_unresponsive(since={4: GRACE}),
        "CompleteLifecycleAction(i-04, LAUNCHING, ABANDON): UNRESPONSIVE i-04 in Pending:Wait",
    ),
    (
        "the launch of an unresponsive new voter is abandoned only once",
        new_voter_unresponsive(since={4: 1000}, completed=[(4, Transition.LAUNCHING)]),
        "Wait: REPLACEMENT_EXPECTED 101 (i-01, peer-1)",
    ),
    (
        "an unresponsive new voter whose launch is abandoned blocks no other replacement",
        a_view(
            [*up(1, 2, 3, 5), *launching(4)],
            members=ALL_FIVE,
            silent=[4, 5],
            desired=5,
            record=a_record(ALL_FIVE, unresponsive={4: 1000, 5: 1000}),
            completed=[(4, Transition.LAUNCHING)],
        ),
        "MarkUnhealthy(i-05): UNRESPONSIVE i-05 since 13:30:00 UTC",
    ),
]

OTHERS: list[Row] = [
    ("three healthy voters are settled", a_view(), "Settled: SETTLED 3 voters, 3 desired"),
    (
        "the controller waits for missing instances",
        a_view(up(1, 2), members=VOTERS[:2]),
        "Wait: VOTERS_MISSING 1 missing",
    ),
    (
        "the plain member list is published last",
        a_view(initial_cluster="i-old=http://10.0.0.99:2380"),
        "PublishInitialCluster(i-01=peer-1,i-02=peer-2,i-03=peer-3): MEMBERS_CHANGED i-01=peer-1,i-02=peer-2,i-03=peer-3",
    ),
    (
        "without a quorum, a termination is noted whatever the settings",
        a_view([*up(1), *terminating(2), *launching(4)], silent=[2, 3], elsewhere=ended(3)),
        "PublishRecord(existing: i-01, i-02, i-03): INSTANCE_TERMINATED i-03",
    ),
    (
        "nothing changes without a quorum",
        a_view(
            [*up(1), *terminating(2), *launching(4)],
            silent=[2, 3],
            elsewhere=ended(3),
            record=replace(a_record(VOTERS), terminated_since={iid(3): SAVING}),
        ),
        "Refuse: QUORUM_LOST client-1: not a healthy voter; client-2: no answer; client-3: no answer (soon)",
    ),
    (
        "a member list that a single voter of three confirms is not enough",
        a_view(statuses=[statuses_of(VOTERS)[0], *statuses_of(VOTERS, silent=[2, 3])[1:]]),
        "Refuse: QUORUM_LOST client-1: healthy; client-2: no answer; client-3: no answer (soon)",
    ),
    (
        "two voters need each other",
        a_view([*up(1), *terminating(2)], members=VOTERS[:2], silent=[2]),
        "Refuse: QUORUM_LOST client-1: not a healthy voter; client-2: no answer (soon)",
    ),
    (
        "a cluster that has lost all of its instances is never formed again",
        a_view(
            launching(4, 5, 6),
            silent=[1, 2, 3],
            elsewhere=ended(1, 2, 3),
            record=replace(a_record(VOTERS), terminated_since={iid(n): SAVING for n in (1, 2, 3)}),
        ),
        "Refuse: QUORUM_LOST client-1: no answer; client-2: no answer; client-3: no answer (soon)",
    ),
    (
        "the instances of a lost cluster are named",
        a_view([], statuses=[]),
        "Refuse: QUORUM_LOST no instance is left; the members were on i-01, i-02, i-03 (soon)",
    ),
    (
        "members of another cluster are refused",
        a_view(statuses=[*statuses_of(VOTERS), STRANGER, STRANGER]),
        "Refuse: FOREIGN_CLUSTER expected c1, found bad at client-9, bad at client-9",
    ),
    (
        "member lists that differ are read again",
        a_view(statuses=[replace(statuses_of(VOTERS)[0], members=(ONE, TWO)), *statuses_of(VOTERS)[1:]]),
        "Wait: LISTS_DIFFER (soon)",
    ),
]

MIB = 1024**2


def fragmented(
    *,
    used_mib: int = 100,
    free_mib: int,
    only: tuple[int, ...] = (),
    size: int = 3,
    version: str = "3.5.23",
    quota_mib: int = 200,
    member: dict[str, int] | None = None,
    **facts: object,
) -> View:
    """A settled cluster. ``only``: the members with that free space, by default all."""
    view = a_view(up(*range(1, size + 1)), members=ALL_FIVE[:size], desired=size, **facts)  # type: ignore[arg-type]
    ids = {mid(n) for n in only or range(1, size + 1)}
    sizes = {"database_bytes": (used_mib + free_mib) * MIB, "used_bytes": used_mib * MIB, "version": version}
    sizes |= {"quota_bytes": quota_mib * MIB, **(member or {})}
    return replace(view, statuses=tuple(replace(s, **sizes) if s.member_id in ids else s for s in view.statuses))  # type: ignore[arg-type]


FRAGMENTED: list[Row] = [
    (
        "a follower whose database file is mostly free space is defragmented",
        fragmented(free_mib=101),
        "Defragment(102): FRAGMENTED 102 (i-02, peer-2)",
    ),
    (
        "the leader is defragmented last, as a follower",
        fragmented(free_mib=101, only=(1,)),
        "MoveLeadership(101, 103): FRAGMENTED 101 (i-01, peer-1) to 103 (i-03, peer-3)",
    ),
    (
        "a leader that cannot hand over is not defragmented",
        fragmented(free_mib=101, only=(1,), transfer_failed=True),
        "Settled: SETTLED 3 voters, 3 desired",
    ),
    (
        "a file at half the quota is left alone, however much of it is free",
        fragmented(used_mib=24, free_mib=1000, quota_mib=2048),
        "Settled: SETTLED 3 voters, 3 desired",
    ),
    (
        "a defragmentation that may not fit beside what etcd holds is not started",
        fragmented(used_mib=600, free_mib=1000, member={"host_memory_bytes": 4096 * MIB, "memory_bytes": 2000 * MIB}),
        "Wait: NOT_ENOUGH_MEMORY 101 (i-01, peer-1) may need 2400 MiB, and 1584 of its host's 4096 MiB are free",
    ),
    (
        "a defragmentation that fits is started",
        fragmented(used_mib=600, free_mib=1000, member={"host_memory_bytes": 4096 * MIB, "memory_bytes": 1000 * MIB}),
        "Defragment(102): FRAGMENTED 102 (i-02, peer-2)",
    ),
    (
        "large values among many small ones may all be copied in one transaction",
        fragmented(used_mib=900, free_mib=1000, member={"host_memory_bytes": 2048 * MIB, "keys": 115_000}),
        "Wait: NOT_ENOUGH_MEMORY 101 (i-01, peer-1) may need 3130 MiB, and 1536 of its host's 2048 MiB are free",
    ),
    (
        "the history of a few keys counts as many entries",
        fragmented(used_mib=900, free_mib=1000, member={"host_memory_bytes": 2048 * MIB, "revision": 900_000}),
        "Defragment(102): FRAGMENTED 102 (i-02, peer-2)",
    ),
    (
        "very little live data is defragmented although etcd's log fills the memory",
        fragmented(used_mib=10, free_mib=1000, member={"host_memory_bytes": 4096 * MIB, "memory_bytes": 3700 * MIB}),
        "Defragment(102): FRAGMENTED 102 (i-02, peer-2)",
    ),
    ("a little free space is left alone", fragmented(used_mib=1, free_mib=100), "Settled: SETTLED 3 voters, 3 desired"),
    *(
        (
            f"etcd {version or 'of an unknown release'} may damage its data, so it is not defragmented",
            fragmented(free_mib=1000, version=version),
            "Settled: SETTLED 3 voters, 3 desired",
        )
        for version in ("3.4.37", "3.5.22", "3.6.4", "3.6.0-rc.5", "")
    ),
    (
        "a database that is half in use is left alone",
        fragmented(used_mib=1000, free_mib=1000),
        "Settled: SETTLED 3 voters, 3 desired",
    ),
    (
        "two voters can spare none for a defragmentation",
        fragmented(free_mib=1000, size=2),
        "Settled: SETTLED 2 voters, 2 desired",
    ),
    (
        "nothing is defragmented while an instance launches",
        replace(fragmented(free_mib=1000), group=a_view([*up(1, 2, 3), an_instance(4, "Pending")]).group),
        "Settled: SETTLED 3 voters, 3 desired",
    ),
    (
        "no second member is defragmented until the first has shrunk",
        replace(fragmented(free_mib=1000), defragmented={mid(2): 0}),
        "Settled: SETTLED 3 voters, 3 desired",
    ),
    (
        "nothing is defragmented while a voter is unresponsive",
        fragmented(free_mib=1000, silent=[3], record=a_record(VOTERS, unresponsive={3: 10})),
        "Wait: GRACE_PERIOD i-03 (soon)",
    ),
]
NOT_COMPARED = "Refuse: DATA_DIFFERS not compared: 101 on i-01, 102 on i-02, 103 on i-03"
DAMAGED: list[Row] = [
    (
        "while the members' data differ, they are named, and those that agree come last",
        hashed(with_alarm(a_view(), "CORRUPT"), 1, 2, 1),
        "Refuse: DATA_DIFFERS 102 on i-02 differs from 101 on i-01, 103 on i-03",
    ),
    (
        "data at another revision cannot be the same",
        hashed(with_alarm(a_view(), "CORRUPT"), 1, 1, 1, revisions=(9, 9, 8)),
        "Refuse: DATA_DIFFERS 103 on i-03 differs from 101 on i-01, 102 on i-02",
    ),
    (
        "when all have the same data, etcd accepts writes again",
        hashed(with_alarm(a_view(), "CORRUPT", member=0), 1, 1, 1),
        "DisarmAlarm(EtcdAlarm(member_id=0, kind='CORRUPT')): DATA_SAME 101 on i-01, 102 on i-02, 103 on i-03",
    ),
    (
        "the CORRUPT alarm stays while one member was not compared",
        hashed(with_alarm(a_view(), "CORRUPT"), 1, 1),
        "Refuse: DATA_DIFFERS 101 on i-01, 102 on i-02; not compared: 103 on i-03",
    ),
    (
        "an unknown alarm stays even if all members have the same data",
        hashed(with_alarm(a_view(), "another alarm"), 1, 1, 1),
        "Refuse: DATA_DIFFERS 101 on i-01, 102 on i-02, 103 on i-03",
    ),
    (
        "no member joins while the data differ",
        with_alarm(a_view([*up(1, 2, 3), *launching(4)], desired=4), "CORRUPT"),
        NOT_COMPARED,
    ),
    (
        "a learner is not promoted while the data differ",
        with_alarm(a_view([*up(1, 2, 3), *launching(4)], members=[*VOTERS, a_member(4, learner=True)]), "CORRUPT"),
        NOT_COMPARED,
    ),
    (
        "a leaving voter stays while the data differ",
        with_alarm(a_view([*terminating(1), *up(2, 3)], leader=2), "CORRUPT"),
        NOT_COMPARED,
    ),
    (
        "an unresponsive instance is not replaced, because its data may be the right one",
        with_alarm(a_view(silent=[3], record=a_record(VOTERS, unresponsive={3: 500})), "CORRUPT"),
        NOT_COMPARED,
    ),
    (
        "the member of a terminated instance is removed while the data differ",
        with_alarm(a_view(up(2, 3), elsewhere=ended(1), silent=[1]), "CORRUPT"),
        "RemoveMember(101): INSTANCE_TERMINATED 101 (i-01, peer-1)",
    ),
    (
        "an instance whose voter has caught up goes into service while the data differ",
        with_alarm(a_view([*up(1, 2), *launching(3)]), "CORRUPT"),
        "CompleteLifecycleAction(i-03, LAUNCHING, CONTINUE): CAUGHT_UP_VOTER i-03 in Pending:Wait",
    ),
]

PAUSED: list[Row] = [
    (
        "a leaving voter stays during a pause",
        paused(
            a_view(
                [*up(1, 2, 4), *terminating(3)],
                members=[*VOTERS, FOUR],
                record=a_record([*VOTERS, FOUR], leaving={3: 10}),
            )
        ),
        "Wait: PAUSED until 14:46 UTC: RemoveMember 103 (i-03, peer-3)",
    ),
    (
        "no cluster forms during a pause",
        paused(no_record(launching(1, 2, 3))),
        "Wait: PAUSED until 14:46 UTC: FormCluster 3 of 3 are waiting",
    ),
    (
        "an unresponsive voter is not replaced during a pause",
        paused(a_view(silent=[3], record=a_record(VOTERS, unresponsive={3: 9000}))),
        "Wait: PAUSED until 14:46 UTC: GRACE_PERIOD i-03",
    ),
    (
        "a member that was added before the pause is published, so that it can start",
        paused(a_view([*up(1, 2, 3), *launching(4)], members=[*VOTERS, NEW_LEARNER], record=a_record(VOTERS))),
        "PublishRecord(existing: i-01, i-02, i-03, i-04 learner unstarted): MEMBERS_CHANGED i-01=peer-1,i-02=peer-2,i-03=peer-3,i-04=peer-4",
    ),
    (
        "a removal that is paused does not block publishing",
        paused(a_view(up(1, 2), elsewhere=ended(3), silent=[3], initial_cluster="-")),
        "PublishInitialCluster(i-01=peer-1,i-02=peer-2,i-03=peer-3): MEMBERS_CHANGED i-01=peer-1,i-02=peer-2,i-03=peer-3",
    ),
    (
        "an unresponsive voter has a new grace period after a pause",
        paused(a_view(silent=[3], record=a_record(VOTERS, unresponsive={3: 9000})), hours=-0.01),
        "Wait: GRACE_PERIOD i-03 (soon)",
    ),
    (
        "a learner that was to be promoted during a pause is promoted after it",
        paused(
            a_view(
                [*up(1, 2, 3), *launching(4)],
                members=[*VOTERS, LEARNER],
                record=a_record([*VOTERS, LEARNER], member_age_s=9000),
            ),
            hours=-0.01,
        ),
        "PromoteMember(104): LEARNER_READY 104 (i-04, peer-4)",
    ),
    (
        "a voter that left during a pause waits for its replacement after it",
        paused(
            a_view([*up(1, 2), *terminating(3), *launching(4)], record=a_record(VOTERS, leaving={3: 9000})),
            hours=-0.01,
        ),
        "AddMember(i-04, peer-4, as learner): INSTANCE_LAUNCHED i-04",
    ),
]

# Members keep the scheme that they were added with. These are decided with https.
HTTPS = Policy(client_scheme="https", peer_scheme="https")
SECURED = replace(FOUR, peer_urls=("https://10.0.0.4:2380",), client_urls=("https://10.0.0.4:2379",))
TO_HTTPS: list[Row] = [
    (
        "a new instance joins with https",
        a_view([*up(1, 2, 3), *launching(4)]),
        "AddMember(i-04, https://10.0.0.4:2380, as learner): INSTANCE_LAUNCHED i-04",
    ),
    (
        "members can have different schemes",
        a_view(up(1, 2, 3, 4), members=[*VOTERS, SECURED], desired=4),
        "Settled: SETTLED 4 voters, 4 desired",
    ),
    (
        "each member is published with its scheme",
        a_view(up(1, 2, 3, 4), members=[*VOTERS, SECURED], desired=4, initial_cluster="-"),
        "PublishInitialCluster(i-01=peer-1,i-02=peer-2,i-03=peer-3,i-04=https://10.0.0.4:2380): MEMBERS_CHANGED i-01=peer-1,i-02=peer-2,i-03=peer-3,i-04=https://10.0.0.4:2380",
    ),
    (
        "the peer URL of a member is taken, whatever its scheme",
        a_view([*up(1, 2, 3), *launching(4)], members=[ONE, TWO, a_member(3, at=4)]),
        "Refuse: PEER_URL_TAKEN https://10.0.0.4:2380 belongs to 103 (i-03, peer-4)",
    ),
    (
        "a terminated member with the address of a new instance is removed first, whatever the scheme",
        a_view(
            [*up(1, 2, 6), *launching(4)],
            members=[*VOTERS, a_member(5, at=4), a_member(6)],
            elsewhere=ended(3, 5),
            silent=[3, 5],
            desired=5,
        ),
        "RemoveMember(105): INSTANCE_TERMINATED 105 (i-05, peer-4)",
    ),
]

GOING = a_view(terminating(1, 2, 3), desired=0)
ASKED_FOR = Restore(key="daily.db", version="v7", requested_at=int(NOW) - 60)
UNTIL = "AWS delays the instances' termination until 1970-01-14 13:46 UTC"

SCALE_TO_ZERO: list[Row] = [
    (
        "before a group is empty, an attempt to save its data begins",
        GOING,
        "PublishRecord(existing: i-01, i-02, i-03; i-01 leaving for 0 s; i-02 leaving for 0 s; i-03 leaving for 0 s; saving +0 s): SAVING_DATA",
    ),
    (
        "the final snapshot is requested when the attempt is recorded",
        saving(GOING, last=None),
        f"RequestLastSnapshot({SAVING:x}): SAVING_DATA",
    ),
    (
        "a report on an earlier attempt does not count",
        saving(GOING, last=replace(LAST, attempt=SAVING - 60)),
        f"RequestLastSnapshot({SAVING:x}): SAVING_DATA",
    ),
    (
        "the final snapshot is requested once in each run",
        saving(GOING, last=None, asked=True),
        f"Wait: SAVING_DATA the snapshot is being taken. {UNTIL} (soon)",
    ),
    (
        "the final snapshot is not requested while it is being taken",
        saving(GOING, last=FinalSnapshot(attempt=SAVING)),
        f"Wait: SAVING_DATA the snapshot is being taken. {UNTIL} (soon)",
    ),
    (
        "an attempt that has failed in this run is reported",
        saving(GOING, last=FinalSnapshot(attempt=SAVING, error="S3 refuses"), asked=True),
        f"Refuse: DATA_NOT_SAVED S3 refuses. {UNTIL} (soon)",
    ),
    (
        "the next run begins another attempt",
        saving(GOING, last=FinalSnapshot(attempt=SAVING, error="S3 refuses")),
        "PublishRecord(existing: i-01, i-02, i-03; i-01 leaving for 0 s; i-02 leaving for 0 s; i-03 leaving for 0 s; saving +0 s): SAVING_DATA S3 refuses",
    ),
    (
        "each attempt has a unique number, regardless of the clock",
        saving(GOING, attempt=int(NOW) + 5, last=FinalSnapshot(attempt=int(NOW) + 5, error="S3 refuses")),
        "PublishRecord(existing: i-01, i-02, i-03; i-01 leaving for 0 s; i-02 leaving for 0 s; i-03 leaving for 0 s; saving +6 s): SAVING_DATA S3 refuses",
    ),
    (
        "an attempt that the function never finished has failed",
        saving(GOING, attempt=int(NOW) - 960, last=FinalSnapshot(attempt=int(NOW) - 960), asked=True),
        "Refuse: DATA_NOT_SAVED the snapshot took too long. AWS delays the instances' termination until 1970-01-14 13:30 UTC (soon)",
    ),
    (
        "a backup function that stays unresponsive is reported",
        saving(
            a_view(terminating(1, 2, 3), desired=0, record=a_record(VOTERS, leaving={1: 960})), last=None, asked=True
        ),
        "Refuse: DATA_NOT_SAVED the snapshot is being taken. AWS delays the instances' termination until 1970-01-14 13:30 UTC (soon)",
    ),
    (
        "when the snapshot is stored, the record names it for the next cluster",
        saving(GOING),
        "PublishRecord(retired: i-01, i-02, i-03; restores last.db v1): DATA_SAVED last.db v1",
    ),
    (
        "a snapshot does not count if a member accepts writes",
        saving(GOING, stopped=(1, 3), asked=True),
        f"Refuse: DATA_NOT_SAVED something was written after the snapshot. {UNTIL} (soon)",
    ),
    (
        "a snapshot does not count if a member has a later revision, regardless of its alarms",
        saving(GOING, revision=10, asked=True),
        f"Refuse: DATA_NOT_SAVED something was written after the snapshot. {UNTIL} (soon)",
    ),
    (
        "a cluster without a record is taken over before its data is saved",
        a_view(terminating(1, 2, 3), desired=0, no_record=True, initial_cluster=None),
        "AdoptCluster(existing: i-01, i-02, i-03; i-01 leaving for 0 s; i-02 leaving for 0 s; i-03 leaving for 0 s): CLUSTER_FOUND c1 at client-1",
    ),
    (
        "no instance terminates while the record is unusable",
        no_record(terminating(1), desired=0, error="no JSON"),
        "Refuse: RECORD_UNUSABLE no JSON",
    ),
    (
        "the instances of a deleted group terminate even if the record is unusable",
        no_record(terminating(1), deleting=True, error="no JSON"),
        "CompleteLifecycleAction(i-01, TERMINATING, CONTINUE): GROUP_SHUTDOWN i-01 in Terminating:Wait",
    ),
    (
        "a snapshot does not count if the members' data differ",
        with_alarm(saving(GOING), "CORRUPT"),
        f"Refuse: DATA_NOT_SAVED the members' data differs, so a snapshot may be corrupt. {UNTIL} (soon)",
    ),
    (
        "without a quorum the instances wait",
        saving(a_view(terminating(1, 2, 3), desired=0, silent=[2, 3]), stopped=(1,)),
        "Refuse: QUORUM_LOST client-1: not a healthy voter; client-2: no answer; client-3: no answer (soon)",
    ),
    (
        "a request to restore another snapshot releases the instances without a quorum",
        saving(a_view(terminating(1, 2, 3), desired=0, silent=[2, 3]), resize_request=ASKED_FOR),
        "PublishRecord(retired: i-01, i-02, i-03; restores daily.db v7): GROUP_SHUTDOWN",
    ),
    (
        "an invalid request to restore does not release the instances",
        saving(GOING, last=None, resize_request=replace(ASKED_FOR, key="")),
        f"RequestLastSnapshot({SAVING:x}): SAVING_DATA",
    ),
    (
        "discarding the data releases the instances without a quorum",
        saving(a_view(terminating(1, 2, 3), desired=0, silent=[2, 3]), discard_until=NOW + 1),
        "PublishRecord(retired: i-01, i-02, i-03): GROUP_SHUTDOWN",
    ),
    (
        "a cluster that formed a moment ago is recorded before its data is saved",
        a_view(terminating(1, 2, 3), desired=0, record=INITIAL),
        "ConcludeFormation(existing: i-01, i-02, i-03; i-01 leaving for 0 s; i-02 leaving for 0 s; i-03 leaving for 0 s): FORMED",
    ),
    (
        "a cluster that has not formed keeps the data that it was to restore",
        no_etcd(terminating(1, 2, 3), desired=0, record=replace(INITIAL, next_snapshot=ASKED_FOR)),
        "ConcludeFormation(retired: i-01 unstarted, i-02 unstarted, i-03 unstarted; restores daily.db v7): GROUP_SHUTDOWN",
    ),
    (
        "a pause during the final snapshot resumes writes",
        paused(saving(GOING)),
        "PublishRecord(existing: i-01, i-02, i-03; i-01 leaving for 0 s; i-02 leaving for 0 s; i-03 leaving for 0 s; resuming -30 s): WRITES_RESUMED",
    ),
    (
        "if the group grows before it is empty, the record announces that writes resume",
        saving(a_view()),
        "PublishRecord(existing: i-01, i-02, i-03; resuming -30 s): WRITES_RESUMED",
    ),
    (
        "the write fence is disarmed once the record has announced it",
        saving(a_view(record=replace(a_record(VOTERS), unfencing_attempt=SAVING)), attempt=0),
        f"DisarmAlarm(EtcdAlarm(member_id={write_fence(SAVING).member_id}, kind='CORRUPT')): WRITES_RESUMED",
    ),
    (
        "resuming is removed from the record when the alarm is gone",
        a_view(record=replace(a_record(VOTERS), unfencing_attempt=SAVING)),
        "PublishRecord(existing: i-01, i-02, i-03): MEMBERS_CHANGED i-01=peer-1,i-02=peer-2,i-03=peer-3",
    ),
]

TABLE = [
    *(
        (POLICY, row)
        for rows in (SHUTDOWN, SCALE_TO_ZERO, FORMATION, JOINING, WITHOUT_LEARNERS, DNS_NAMES, UNPUBLISHED)
        for row in rows
    ),
    *((POLICY, row) for rows in (LEAVING, ENDED, UNRESPONSIVE, OTHERS, FRAGMENTED, DAMAGED, PAUSED) for row in rows),
    *((HTTPS, row) for row in TO_HTTPS),
]


@pytest.mark.parametrize(("policy", "row"), TABLE, ids=[row[0] for _, row in TABLE])
def test_the_planner_makes_the_expected_decision(policy: Policy, row: Row) -> None:
    _, view, decision = row
    assert decide(view, policy) == decision


def test_a_pause_prevents_membership_changes_in_every_situation() -> None:
    stopped = (
        "Add",
        "Promote",
        "Remove",
        "MoveLeadership",
        "Defragment",
        "MarkUnhealthy",
        "FormCluster",
        "AdoptCluster",
    )
    decisions = {sentence: decide(paused(view), policy) for policy, (sentence, view, _) in TABLE}

    assert {sentence: decision for sentence, decision in decisions.items() if decision.startswith(stopped)} == {}
