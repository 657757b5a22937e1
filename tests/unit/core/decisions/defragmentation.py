"""The decisions of core/rules/defragmentation.py. A case is a sentence, a view, and the whole decision."""

from dataclasses import replace

from tests.builders import a_record, a_view, an_instance, mid
from tests.unit.core.decisions.views import VOTERS, fragmented, up

CASES = [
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
