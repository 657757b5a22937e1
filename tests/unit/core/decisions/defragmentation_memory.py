"""The decisions of core/rules/defragmentation_memory.py. A case is a sentence, a view, and the whole decision."""

from __future__ import annotations

from tests.unit.core.decisions.views import MIB, fragmented

CASES = [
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
]
