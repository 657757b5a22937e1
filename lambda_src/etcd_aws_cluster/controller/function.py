"""The function's entry point. A message only starts a run: no decision depends on its content."""

from collections.abc import Callable
from typing import TYPE_CHECKING

import boto3.session

from ..api.metrics import Metric
from ..api.payloads import PREFLIGHT_REQUEST
from ..core.errors import AwsError, GroupGoneError, RecordError
from ..runtime.settings import FunctionSettings
from ..runtime.telemetry import logger, metrics
from . import wiring
from .preflight import run_preflight
from .wiring import Controller

if TYPE_CHECKING:
    from aws_lambda_powertools.utilities.typing import LambdaContext


@logger.inject_lambda_context
def handle(event: object, context: LambdaContext) -> object:
    """Reconcile once for all messages of a batch. For a preflight request, run the preflight check instead.

    If this raises an exception, SQS delivers the batch again. After several failures, the batch goes to the
    dead-letter queue.
    """
    if event == PREFLIGHT_REQUEST:
        return run_preflight(FunctionSettings.from_environment(), boto3.session.Session())
    if wiring.controller().events.admits(event):  # a batch about other groups' instances may be skipped
        _run(event, context)
    return None


@metrics.log_metrics
def _run(_event: object, context: LambdaContext) -> None:
    """Reconcile once. This has a handler's signature so that its decorator can flush the metrics afterwards."""
    reconcile(wiring.controller(), lambda: context.get_remaining_time_in_millis() / 1000)


def reconcile(controller: Controller, time_left: Callable[[], float]) -> None:
    """Run the controller and publish its metrics.

    A failed AWS call is only logged: the next scheduled run comes before SQS would deliver the message again.

    Args:
        time_left: Returns the seconds until Lambda stops the function.
    """
    telemetry = controller.telemetry
    try:
        report = controller.run(time_left)
        logger.info("run", extra=report._asdict())
        telemetry.count(Metric.RUNS_COMPLETED)
    except GroupGoneError as error:
        telemetry.warning("the Auto Scaling group does not exist", error, Metric.RECONCILE_ERRORS)
        telemetry.count(Metric.RUNS_COMPLETED)  # otherwise the alarm ControllerNotRunning would fire
    except (AwsError, RecordError) as error:
        telemetry.warning("run failed", error, Metric.RECONCILE_ERRORS)
    finally:
        telemetry.publish()
