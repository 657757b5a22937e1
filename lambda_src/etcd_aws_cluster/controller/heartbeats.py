"""Keeps instances in their lifecycle hooks for as long as the controller needs."""

from collections.abc import Callable

from ..api.metrics import Metric
from ..core.errors import AwsError
from ..core.ports import Clock, InstanceGroup
from ..runtime.telemetry import Telemetry


def send_heartbeats(group: InstanceGroup, clock: Clock, telemetry: Telemetry, time_left: Callable[[], float]) -> None:
    """Restart the timeout of every waiting lifecycle action, so that AWS never applies a hook's default result.

    If a call hangs until time is short, the remaining heartbeats are left to the next run.
    """
    try:
        waiting = group.lifecycle_actions()
    except AwsError as error:
        telemetry.warning("no heartbeats sent", error, Metric.RECONCILE_ERRORS)
        return

    for instance_id, transition in waiting:
        call_began_at = clock.monotonic()
        try:
            group.heartbeat(instance_id, transition)
        except AwsError as error:
            telemetry.warning("heartbeat not sent", error, Metric.RECONCILE_ERRORS)
            if time_left() <= clock.monotonic() - call_began_at:
                return  # another call as slow as this one would outlast the function
