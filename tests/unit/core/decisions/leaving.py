"""The decisions of core/rules/leaving.py. A case is a sentence, a view, and the whole decision."""

from dataclasses import replace

from tests.builders import POLICY, a_member, a_record, a_recorded, a_view, an_instance, statuses_of
from tests.unit.core.decisions.views import (
    ALL_FIVE,
    FOUR,
    ONE,
    VOTERS,
    launching,
    terminating,
    up,
)

REPLACEMENT_WAIT = POLICY.replacement_wait.total_seconds()
GRACE = POLICY.unresponsive_grace.total_seconds()


def leader_1_leaves(*, ages, applied):
    """Return a view in which the leader's instance is terminating.

    Args:
        ages: The seconds since each member has joined, by its number.
        applied: How many log entries each member has applied, by its number.
    """
    members = [a_member(n) for n in ages]
    followers = [n for n in ages if n != 1]
    entries = tuple(a_recorded(a_member(n), since_s=age_s) for n, age_s in ages.items())
    statuses = [
        replace(status, raft_index=applied.get(n, 0)) for n, status in zip(ages, statuses_of(members), strict=True)
    ]
    record = replace(a_record(members, leaving={1: 10}), members=entries)
    return a_view([*terminating(1), *up(*followers)], members=members, record=record, statuses=statuses)


CASES = [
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
