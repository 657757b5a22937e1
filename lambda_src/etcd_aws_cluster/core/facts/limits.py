"""The limits that the planner's rules keep to, and that the safety check enforces (docs/contributing/invariants.md)."""

from datetime import timedelta

MIN_RECOVERY_INTERVAL = timedelta(days=1)
"""If a cluster is lost again within this time, another automatic restore would not fix the cause (INV-11)."""

MAX_LEADER_MOVES = 3
"""The limit within ``LEADER_MOVE_PERIOD`` (INV-13). That is too few to raise the alarm LeaderChanges."""
LEADER_MOVE_PERIOD = timedelta(minutes=30)

REPLACEMENT_INTERVAL_S = 6 * 3600
"""The time between two replacements of voters that still work (INV-14).

The cause may be the load or the machine image. Then each replacement would copy all data, and crash too.
"""

MIN_VOTERS_TO_COMPARE = 3
"""Two voters that differ have no majority, so only an operator could end the CORRUPT alarm (INV-15)."""
