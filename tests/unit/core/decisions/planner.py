"""The decisions that core/planner.py makes itself. A case is a sentence, a view, and the whole decision."""

# ruff: noqa: E501 - each decision is one line

from dataclasses import replace

from tests.builders import SAVING, a_record, a_view, iid, statuses_of
from tests.unit.core.decisions.views import (
    FOREIGN_STATUS,
    FOUR,
    LEARNER,
    NEW_LEARNER,
    ONE,
    TWO,
    VOTERS,
    launching,
    no_record,
    paused,
    terminated,
    terminating,
    up,
)

CASES = [
    # With and without a quorum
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
        a_view([*up(1), *terminating(2), *launching(4)], silent=[2, 3], elsewhere=terminated(3)),
        "PublishRecord(existing: i-01, i-02, i-03): INSTANCE_TERMINATED i-03",
    ),
    (
        "nothing changes without a quorum",
        a_view(
            [*up(1), *terminating(2), *launching(4)],
            silent=[2, 3],
            elsewhere=terminated(3),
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
            elsewhere=terminated(1, 2, 3),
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
        a_view(statuses=[*statuses_of(VOTERS), FOREIGN_STATUS, FOREIGN_STATUS]),
        "Refuse: FOREIGN_CLUSTER expected c1, found bad at client-9, bad at client-9",
    ),
    (
        "member lists that differ are read again",
        a_view(statuses=[replace(statuses_of(VOTERS)[0], members=(ONE, TWO)), *statuses_of(VOTERS)[1:]]),
        "Wait: LISTS_DIFFER (soon)",
    ),
    # During and after a pause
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
        paused(a_view(up(1, 2), elsewhere=terminated(3), silent=[3], initial_cluster="-")),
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
