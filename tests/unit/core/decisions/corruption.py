"""The decisions of core/rules/corruption.py. A case is a sentence, a view, and the whole decision."""

from dataclasses import replace
from itertools import zip_longest

from etcd_aws_cluster.core.facts.model import DataHash
from tests.builders import a_member, a_record, a_view
from tests.unit.core.decisions.views import VOTERS, launching, terminated, terminating, up, with_alarm

NOT_COMPARED = "Refuse: DATA_DIFFERS not compared: 101 on i-01, 102 on i-02, 103 on i-03"


def hashed(view, *values, revisions=(9, 9, 9)):
    """Return the same view, in which the first members report these checksums of their data."""
    hashes = [DataHash(revision, 5, value) for revision, value in zip(revisions, values, strict=False)]
    statuses = (replace(status, data_hash=data_hash) for status, data_hash in zip_longest(view.statuses, hashes))
    return replace(view, statuses=tuple(statuses))


CASES = [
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
        with_alarm(a_view(up(2, 3), elsewhere=terminated(1), silent=[1]), "CORRUPT"),
        "RemoveMember(101): INSTANCE_TERMINATED 101 (i-01, peer-1)",
    ),
    (
        "an instance whose voter has caught up goes into service while the data differ",
        with_alarm(a_view([*up(1, 2), *launching(3)]), "CORRUPT"),
        "CompleteLifecycleAction(i-03, LAUNCHING, CONTINUE): CAUGHT_UP_VOTER i-03 in Pending:Wait",
    ),
]
