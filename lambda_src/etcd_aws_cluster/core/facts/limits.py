"""The limits that the planner's rules keep to, and that the safety check enforces (docs/contributing/invariants.md)."""

from datetime import timedelta

MIN_RECOVERY_INTERVAL = timedelta(days=1)
"""If a cluster is lost again within this time, another restore would not fix the cause."""

MAX_MOVES = 3
"""In ``LIMIT_PERIOD``. That is too few to raise the alarm LeaderChanges."""

LIMIT_PERIOD = timedelta(minutes=30)

REPLACEMENT_INTERVAL_S = 6 * 3600
"""The cause may be the load or the machine image. Then each replacement would copy all data, and crash too."""

MIN_VOTERS = 3
"""Two voters that differ have no majority, so only an operator could end the alarm."""
