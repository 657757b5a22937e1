"""How long the lab's own tests wait."""

from typing import Final

SETTLE_S: Final = 120.0
SOON: Final = {"Delay": 0.1, "MaxAttempts": 1200}
"""A WaiterConfig for boto3 that polls often, for up to SETTLE_S."""
