"""Publishes the age of the members' machine image if it should be replaced, for the alarm Outdated."""

import math
from collections.abc import Callable, Sequence
from datetime import datetime

from ...api.metrics import Metric
from ...api.payloads import ImageReport
from ...core.errors import AwsError
from ...core.observation.view import View
from ...runtime.telemetry import Telemetry, logger

_REREAD_INTERVAL_S = 3600
_CONFIRM_S = 300
"""A missing image is looked up again sooner, so that a single wrong response cannot raise the alarm."""
_DAY_S = 24 * 3600
_ABANDONED_DAYS = 120
"""An image of this age counts as outdated even without a newer one, because its publisher has stopped patching it."""
_DEREGISTERED_DAYS = 3650
"""EC2 does not report the age of a deregistered image. This value reaches every ``etcd:image_alarm_days``."""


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
        """Publish the image's age in days, or 0 if it is up to date. Publish nothing if it cannot be read."""
        instance_ids = [instance.instance_id for instance in view.group.instances]
        if not instance_ids:
            return

        is_missing = self._image is not None and not self._image["created_at"]
        interval_s = _CONFIRM_S if is_missing else _REREAD_INTERVAL_S
        if view.observed_at - self._read_at >= interval_s:
            self._read_at = view.observed_at
            self._image = None  # so that no outdated age is published if the read fails
            try:
                self._image = self._read(instance_ids)
            except AwsError as error:  # only logged: the age is a reminder to patch, and must not affect the health
                logger.warning("the image's age is unknown", extra={"error": str(error)})

        if self._image:
            self._telemetry.gauge(Metric.OUTDATED_IMAGE_AGE, _outdated_days(self._image, view.observed_at))


def _outdated_days(image: ImageReport, now: float) -> float:
    if not image["created_at"]:
        return _DEREGISTERED_DAYS
    age_days = (now - datetime.fromisoformat(image["created_at"]).timestamp()) / _DAY_S
    is_outdated = image["newer"] or age_days >= _ABANDONED_DAYS
    return age_days if is_outdated else 0
