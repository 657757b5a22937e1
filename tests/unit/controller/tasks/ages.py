"""Runs the tasks that publish the age of the members' software."""

from datetime import UTC, datetime
from unittest.mock import Mock

DAY_S = 24 * 3600
NOW = datetime(2027, 1, 1, tzinfo=UTC).timestamp()


def published(task_type, read, minutes=(0,)):
    """Run a task at these minutes, and return the metrics and values that it has published."""
    telemetry = Mock()
    task = task_type(telemetry, read)
    for minute in minutes:
        task.run(Mock(observed_at=NOW + 60 * minute, group=Mock(instances=[Mock()])))
    return [call.args for call in telemetry.gauge.mock_calls]
