"""Filters out EC2 events about instances that are not in the cluster (docs/contributing/decisions/0001)."""

import json
import math
from typing import Any

from ..core.observation.view import View
from ..core.ports import Clock

_REMEMBER_S = 90
"""How long the remembered instances count as current.

This is longer than the interval between scheduled runs. If this process has not run for so long, another process has
probably taken over the runs, and the instances may have changed.
"""


class EventFilter:
    """Decides, without calling AWS, whether a batch of messages needs a run.

    EC2's events do not name a group, so the queue receives the events of all instances in the region. If an event is
    skipped by mistake, the next scheduled run does the work.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._own_instances: set[str] = set()  # the cluster's instances, as last observed
        self._last_run_at = -math.inf

    def remember_instances(self, view: View) -> None:
        """Remember the cluster's instances, including members outside the group, so that their events start a run."""
        in_group = [instance.instance_id for instance in view.group.instances]
        self._own_instances = {*in_group, *view.group.elsewhere}

    def admits(self, batch: object) -> bool:
        """Whether a batch of SQS messages should start a run. If so, remember the time of that run.

        A message that is not an EC2 state change always starts a run.
        """
        changed_instances = _instances_in(batch)
        now = self._clock.now()

        is_about_other_groups = bool(changed_instances) and changed_instances.isdisjoint(self._own_instances)
        has_run_recently = now - self._last_run_at < _REMEMBER_S  # otherwise our list of instances may be outdated
        if is_about_other_groups and has_run_recently:
            return False

        self._last_run_at = now
        return True


def _instances_in(batch: Any) -> set[str]:  # noqa: ANN401 - JSON
    """Return the instance IDs in an SQS batch of EC2 state changes; empty if it has any other kind of message.

    https://docs.aws.amazon.com/AWSEC2/latest/UserGuide/monitoring-instance-state-changes.html
    """
    try:
        return {json.loads(message["body"])["detail"]["instance-id"] for message in batch["Records"]}
    except ValueError, TypeError, LookupError, RecursionError:
        return set()
