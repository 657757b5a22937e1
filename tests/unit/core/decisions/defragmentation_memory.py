"""The decisions of core/rules/defragmentation_memory.py. A case is a sentence, a view, and the whole decision."""

from etcd_aws_cluster.core.facts.model import MemberMetrics
from tests.unit.core.decisions.views import MIB, fragmented


def on_host(memory_mib, **values):
    """Return the fields of a member's status that are read before a defragmentation."""
    metrics = MemberMetrics(wal_syncs=1, slow_wal_syncs=0, lineage="", compactions=0, compact_revision=0, **values)
    return {"host_memory_bytes": memory_mib * MIB, "defragmentation_metrics": metrics}


CASES = [
    (
        "a defragmentation that may not fit beside what etcd holds is not started",
        fragmented(used_mib=600, free_mib=1000, member=on_host(4096, memory_bytes=2000 * MIB)),
        "Wait: NOT_ENOUGH_MEMORY 101 (i-01, peer-1) may need 2400 MiB, and 1584 of its host's 4096 MiB are free",
    ),
    (
        "a defragmentation that fits is started",
        fragmented(used_mib=600, free_mib=1000, member=on_host(4096, memory_bytes=1000 * MIB)),
        "Defragment(102): FRAGMENTED 102 (i-02, peer-2)",
    ),
    (
        "large values among many small ones may all be copied in one transaction",
        fragmented(used_mib=900, free_mib=1000, member=on_host(2048, keys=115_000)),
        "Wait: NOT_ENOUGH_MEMORY 101 (i-01, peer-1) may need 3130 MiB, and 1536 of its host's 2048 MiB are free",
    ),
    (
        "the history of a few keys counts as many entries",
        fragmented(used_mib=900, free_mib=1000, member=on_host(2048) | {"revision": 900_000}),
        "Defragment(102): FRAGMENTED 102 (i-02, peer-2)",
    ),
    (
        "very little live data is defragmented although etcd's log fills the memory",
        fragmented(used_mib=10, free_mib=1000, member=on_host(4096, memory_bytes=3700 * MIB)),
        "Defragment(102): FRAGMENTED 102 (i-02, peer-2)",
    ),
]
