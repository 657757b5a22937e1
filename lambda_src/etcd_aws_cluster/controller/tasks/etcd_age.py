"""Publishes the age of the deployed etcd release, for the alarm EtcdOutdated."""

import math
from collections.abc import Callable

from ...api.metrics import Metric
from ...core.errors import AwsError
from ...core.observation.view import View
from ...runtime.telemetry import Telemetry, logger

_REREAD_INTERVAL_S = 600
_DAY_S = 24 * 3600


class EtcdAge:
    """Background task that publishes the age of the etcd release.

    Args:
        read: Returns the time from which the age counts, or None until the first deployment has stored it.
    """

    def __init__(self, telemetry: Telemetry, read: Callable[[], float | None]) -> None:
        self._telemetry = telemetry
        self._read = read
        self._released_at: float | None = None
        self._read_at = -math.inf

    def run(self, view: View) -> None:
        """Publish the age in days. Publish nothing if it is unknown, or if the cluster has no instances."""
        if not view.group.instances:
            return

        if self._released_at is None or view.observed_at - self._read_at >= _REREAD_INTERVAL_S:
            self._read_at = view.observed_at
            try:
                self._released_at = self._read()
            except AwsError as error:  # only logged: the age is a reminder to patch, and must not affect the health
                self._released_at = None
                logger.warning("etcd's age is unknown", extra={"error": str(error)})

        if self._released_at is not None:
            self._telemetry.gauge(Metric.ETCD_AGE, (view.observed_at - self._released_at) / _DAY_S)
