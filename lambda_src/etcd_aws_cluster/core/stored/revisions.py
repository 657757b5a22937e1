"""The revision from which a restored cluster continues (docs/contributing/decisions/0030).

The first revision has to exceed every revision of the snapshot and of the replaced cluster, whose last revision may be
unknown. So it is derived from a *revision clock*: a number that grows with the time, faster than etcd can write.
A cluster's *lead* is how far its revision may be ahead of that clock.
"""

SHORT_BELOW = 10**14
"""Revisions stay below this limit if possible, because Lua's JSON library writes numbers with only 14 digits."""
_MIN_RESTORED_REVISION = 10**12
"""The revision clock had passed this number before the first release."""
_EPOCH = 1_735_689_600  # 2025-01-01. The clock has 14 digits until 2056
_REVISIONS_PER_SECOND = 100_000
_MARGIN = 10**9
"""Covers the writes that another cluster has made since its snapshot. etcd's documentation recommends this number."""


def has_started_empty(revision: int) -> bool:
    """Whether the cluster with this revision has counted from 1, and so has reused the numbers of earlier clusters."""
    return revision < _MIN_RESTORED_REVISION


def lead_of(revision: int, at: float) -> int:
    """Return how far a revision is ahead of the revision clock, a number derived from the epoch time ``at``."""
    return max(0, revision - _revision_clock(at))


def observed_lead(lead: int | None, revision: int, at: float) -> int:
    """Return a running cluster's new lead: an upper bound on how far its revision is ahead of the revision clock."""
    recorded_lead = lead or 0
    actual_lead = lead_of(revision, at)
    if actual_lead > recorded_lead:
        return actual_lead + _MARGIN  # without a margin, each write would change the record
    return recorded_lead


def first_revision(created_at: int, lead: int | None) -> int:
    """Return the revision at which a restored cluster starts.

    That is the revision clock (a number that grows faster than etcd can write) plus ``lead``. If the lead is unknown,
    a much higher number is used to be safe.
    """
    if lead is None:
        return created_at * 10**6  # the time in microseconds, which has 16 digits
    return _revision_clock(created_at) + lead


def restored_lead(created_at: int, old_cluster_lead: int | None, snapshot_revision: int | None) -> int:
    """Return the lead with which a restored cluster starts above all revisions of the old cluster and the snapshot.

    A lead is how far a revision is ahead of a number derived from the time. An argument is None if it is unknown.
    """
    revision = first_revision(created_at, old_cluster_lead)
    if snapshot_revision is not None and snapshot_revision >= revision:
        revision = snapshot_revision + _MARGIN

    # The time in microseconds is the safest start, but has more digits than some clients can handle. Use it only if the
    # snapshot's revision is unknown, or if the revision has too many digits anyway.
    has_too_many_digits = revision >= SHORT_BELOW
    if snapshot_revision is None or has_too_many_digits:
        time_in_microseconds = first_revision(created_at, lead=None)
        revision = max(revision, time_in_microseconds)
    return lead_of(revision, created_at)


def _revision_clock(at: float) -> int:
    return (int(at) - _EPOCH) * _REVISIONS_PER_SECOND
