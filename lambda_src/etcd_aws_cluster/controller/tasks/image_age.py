"""Publishes the age of the members' machine image if a newer one exists, for the alarm Outdated."""

import math
from collections.abc import Callable, Sequence
from datetime import datetime

from ...api.metrics import Metric
from ...api.payloads import ImageReport
from ...core.errors import AwsError
from ...core.view import View
from ...runtime.telemetry import Telemetry, logger

_READ_AGAIN_S = 3600
_DAY_S = 24 * 3600


class ImageAge:
    """Background task that publishes the image's age. It reads the images from AWS once an hour.

    Args:
        read: Returns the oldest image of these instances.
    """

    def __init__(self, telemetry: Telemetry, read: Callable[[Sequence[str]], ImageReport | None]) -> None:
        self._telemetry = telemetry
        self._read = read
        self._image: ImageReport | None = None
        self._read_at = -math.inf

    def run(self, view: View) -> None:
        """Publish the image's age in days, or 0 if no newer image exists. Publish nothing if the age is unknown."""
        instance_ids = [instance.instance_id for instance in view.group.instances]
        if not instance_ids:
            return

        if view.observed_at - self._read_at >= _READ_AGAIN_S:
            self._read_at = view.observed_at
            self._image = None  # so that no outdated age is published if the read fails
            try:
                self._image = self._read(instance_ids)
            except AwsError as error:  # only logged: the age is a reminder to patch, and must not affect the health
                logger.warning("the image's age is unknown", extra={"error": str(error)})

        if not self._image or not self._image["created_at"]:
            return
        created_at = datetime.fromisoformat(self._image["created_at"]).timestamp()
        age_days = (view.observed_at - created_at) / _DAY_S
        outdated_days = age_days if self._image["newer"] else 0
        self._telemetry.gauge(Metric.OUTDATED_IMAGE_AGE, outdated_days)
