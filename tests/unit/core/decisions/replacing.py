"""The decisions of core/rules/replacing.py. A case is a sentence, a view, and the whole decision."""

# ruff: noqa: E501 - each decision is one line

from dataclasses import replace

from etcd_aws_cluster.core.facts.model import MemberStatus, Transition
from tests.builders import CLUSTER, POLICY, a_member, a_record, a_view, an_instance, mid, statuses_of
from tests.unit.core.decisions.views import (
    ALL_FIVE,
    FIVE,
    FOUR,
    LEARNER,
    NEW_LEARNER,
    VOTERS,
    launching,
    terminated,
    terminating,
    up,
)

GRACE = POLICY.unresponsive_grace.total_seconds()

BUSY = MemberStatus(endpoint="http://10.0.0.3:2379", version="3.5.21", error="no answer")
BUSY_3_6 = replace(BUSY, version="3.6.14", cluster_id=CLUSTER, member_id=mid(3), leader_id=mid(1))
CUT_OFF = replace(BUSY_3_6, leader_id=None)


def new_voter_unresponsive(*, since=None, **facts):
    """Return a view in which member 1 is leaving. Member 4 has become a voter in its place, and is unresponsive."""
    instances = [*terminating(1), *up(2, 3), *launching(4)]
    record = a_record([*VOTERS, FOUR], unresponsive=since, leaving={1: 10})
    return a_view(instances, members=[*VOTERS, FOUR], record=record, silent=[4], **facts)


CASES = [
    # Terminated instances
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
        a_view(up(1, 2), elsewhere=terminated(3)),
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
            elsewhere=terminated(8, 9),
            silent=[8, 9],
        ),
        "RemoveMember(109): INSTANCE_TERMINATED 109 (i-09, peer-4)",
    ),
    (
        "the learner of a terminated instance is removed before a voter",
        a_view(up(1, 2), members=[*VOTERS, LEARNER], elsewhere=terminated(3, 4), silent=[3, 4]),
        "RemoveMember(104): INSTANCE_TERMINATED 104 (i-04, peer-4)",
    ),
    (
        "a new member list is published before a member is removed",
        a_view(
            [*up(1, 2), *launching(4)],
            members=[*VOTERS, NEW_LEARNER],
            record=a_record(VOTERS),
            elsewhere=terminated(3),
            silent=[3],
        ),
        "PublishRecord(existing: i-01, i-02, i-03, i-04 learner unstarted): MEMBERS_CHANGED i-01=peer-1,i-02=peer-2,i-03=peer-3,i-04=peer-4",
    ),
    # Unresponsive voters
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
        new_voter_unresponsive(since={4: 1000}, attempted_hooks=[(4, Transition.LAUNCHING)]),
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
            attempted_hooks=[(4, Transition.LAUNCHING)],
        ),
        "MarkUnhealthy(i-05): UNRESPONSIVE i-05 since 13:30:00 UTC",
    ),
]

# These cases are decided with the policy HTTPS.
HTTPS_CASES = [
    (
        "a terminated member with the address of a new instance is removed first, whatever the scheme",
        a_view(
            [*up(1, 2, 6), *launching(4)],
            members=[*VOTERS, a_member(5, at=4), a_member(6)],
            elsewhere=terminated(3, 5),
            silent=[3, 5],
            desired=5,
        ),
        "RemoveMember(105): INSTANCE_TERMINATED 105 (i-05, peer-4)",
    ),
]
