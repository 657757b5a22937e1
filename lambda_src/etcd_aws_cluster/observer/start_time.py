"""When a start began. The controller and the status function must agree on that."""

from ..api.metrics import START_KEY
from ..core.metrics import longest_wait
from ..core.observation.view import View
from ..core.ports import ReportStore


def estimate_start_time(view: View, reports: ReportStore) -> float:
    """Return since when a group without a cluster has wanted members, in epoch seconds.

    Raises:
        AwsError: The controller's last run cannot be read.
    """
    # Read the time first. A run that completes between the two reads has then stored the start.
    last_run = reports.last_run() or 0
    if stored_time := reports.last_metrics().get(START_KEY):
        return stored_time

    # The last completed run saw no start. An instance from a warm pool can be older than that run.
    first_launch = view.observed_at - longest_wait(view)
    return max(first_launch, last_run)
