"""Estimates whether a member's host has enough memory for a defragmentation (docs/capacity.md).

etcd copies 10,000 consecutive entries in one transaction, whatever their size (``defragLimit``), and the kernel cannot
reclaim that memory. tests/contract/core/rules/test_defragmentation.py checks the estimate under a real limit.
"""

from ..facts.model import MemberStatus

_MIB = 1024**2
_BATCH_ENTRIES = 10_000
_BATCH_COPIES = 4
"""etcd holds a batch twice, and Go lets the heap grow to twice what is in use. Measured peaks are about three times."""
_SKEW = 10
"""etcd does not report the sizes of its entries. One batch's entries may be this many times the mean size."""
_SYSTEM_BYTES = 512 * _MIB
"""Reserved for the kernel and other processes. A small host reserves a quarter of its memory instead."""
_NEGLIGIBLE_BYTES = 64 * _MIB
"""A single large read needs this much too, so it is allowed however little memory is free."""


def memory_needed(status: MemberStatus) -> int | None:
    """Return how many more bytes the member needs while it is defragmented; None if that is unknown.

    etcd copies the entries in batches, one per transaction. So this estimates the size of the largest batch.
    """
    metrics = status.defragmentation_metrics
    if status.used_bytes is None or metrics is None:
        return None

    # The number of entries is unknown. Each key has at least one, and so does each revision since the last compaction.
    revisions = (status.revision or 0) - metrics.compact_revision
    min_entries = max(metrics.keys, revisions, 1)
    # The entries of one batch may be _SKEW times the mean size, but no batch is larger than the database.
    batch_bytes = min(status.used_bytes, _SKEW * _BATCH_ENTRIES * status.used_bytes // min_entries)
    return _BATCH_COPIES * batch_bytes  # etcd copies the batch in memory, and Go frees memory late


def memory_shortage(status: MemberStatus) -> str | None:
    """Describe the shortage if a defragmentation may not fit into memory; None if it fits or the sizes are unknown."""
    needed = memory_needed(status)
    host_bytes = status.host_memory_bytes
    metrics = status.defragmentation_metrics
    if needed is None or host_bytes is None or metrics is None:
        return None

    system_bytes = min(_SYSTEM_BYTES, host_bytes // 4)  # reserved for the kernel and other processes
    # An idle member may use less memory than Go's heap goal, but a defragmentation makes the heap grow to that goal.
    etcd_bytes = int(max(metrics.memory_bytes, metrics.heap_goal_bytes))
    free = max(0, host_bytes - system_bytes - etcd_bytes)
    if needed <= free or needed <= _NEGLIGIBLE_BYTES:
        return None
    return f"may need {needed // _MIB} MiB, and {free // _MIB} of its host's {host_bytes // _MIB} MiB are free"
