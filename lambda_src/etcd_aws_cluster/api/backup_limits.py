"""The snapshot sizes above which the backup function runs into its budget or Lambda's limits (docs/backups.md)."""

MAX_ALWAYS_QUICK_BYTES = 50_000_000
"""A larger database may be left to the hourly run, depending on what its snapshot costs in the cluster's network."""

MAX_TESTED_BYTES = 4_200_000_000
"""The function would time out before it has inspected a larger snapshot, so it verifies only the checksum."""

MAX_REPLAYED_BYTES = 4608 * 1024**2
"""Replaying changes needs room for the snapshot and for the result, and a function's disk has at most 10 GiB.

The result has only live data, so replaying changes can still succeed on a larger snapshot that is mostly free space.
"""
REPLAY_LIMIT = "4.5 GiB"
"""``MAX_REPLAYED_BYTES`` for messages."""
