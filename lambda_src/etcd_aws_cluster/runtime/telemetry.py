"""Logs and metrics. docs/metrics.md describes each metric."""

import sys
from collections.abc import Collection, Mapping

from aws_lambda_powertools import Logger, Metrics

from ..api.metrics import Metric
from ..core.errors import ClusterError

# Powertools reads the namespace and the log level from its own environment variables. Metrics have the dimension
# "cluster" and no service.
logger = Logger()
metrics = Metrics(service="")

# Counters are published even if they are 0, so that an alarm can distinguish "none" from "the controller did not run".
_COUNTS: Mapping[Metric, float] = {metric: 0 for metric in Metric if metric.is_counter}


def publish(metric: Metric, value: float) -> None:
    """Publish a value. Powertools prints it when the handler returns."""
    metrics.add_metric(name=metric.value, unit=metric.unit, value=value)


class Telemetry:
    """Writes the log and collects the metrics of one run.

    Args:
        published: The metrics to publish, each of which costs money. The values of the others are only logged.
    """

    def __init__(self, cluster: str, published: Collection[Metric] = frozenset(Metric)) -> None:
        self._published = published
        self._values = dict(_COUNTS)
        metrics.set_default_dimensions(cluster=cluster)

    def decision(self, kind: str, reason: str, detail: str, **facts: object) -> None:
        """Log a decision and the facts behind it."""
        logger.info("decision", extra={"kind": kind, "reason": reason, "detail": detail, **facts})

    def warning(self, message: str, error: Exception, metric: Metric) -> None:
        """Log and count an error that a later attempt can correct. Unexpected errors get a traceback."""
        exc_info = None if isinstance(error, ClusterError) else error
        facts = {"error": str(error), "error_type": type(error).__name__}
        logger.warning(message, extra=facts, exc_info=exc_info)
        self.count(metric)

    def outage(self, problem: str) -> None:
        """Log that the cluster is unavailable or its data is at risk. Other metrics already report the problem."""
        logger.warning("outage", extra={"error": problem})

    def replacement(self, cause: str) -> None:
        """Log the replacement of a member whose fault may return, so that ``etcd-aws logs`` shows it."""
        logger.warning("replacing a member that keeps failing", extra={"error": cause})

    def gauge(self, name: Metric, value: float) -> None:
        """Set a metric. The last value in a run counts."""
        self._values[name] = value

    def count(self, name: Metric) -> None:
        """Add one to a metric."""
        self._values[name] += 1

    def publish_now(self, name: Metric, value: float) -> None:
        """Print one value of an enabled metric at once, so that it counts even if the handler never returns."""
        if name in self._published:
            publish(name, value)
            metrics.flush_metrics()
            sys.stdout.flush()

    def publish(self) -> None:
        """Publish the enabled metrics, and reset all values. The values of disabled metrics appear only in the log."""
        for metric, value in self._values.items():
            if metric in self._published:
                publish(metric, value)
            else:
                metrics.add_metadata(key=metric.value, value=float(value))
        self._values = dict(_COUNTS)
