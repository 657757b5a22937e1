"""Evaluates the deployed alarms on the metrics that the functions log, once a test has asked for it."""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

import json
import threading
import time
from typing import TYPE_CHECKING, Any

from ministack.services import cloudwatch, lambda_svc, sns
from ministack.services.cloudformation import provisioners

from .alarm_rules import Alarm, Points

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from contextlib import AbstractContextManager

_ACTIONS_OF_STATE = {"ALARM": "AlarmActions", "OK": "OKActions", "INSUFFICIENT_DATA": "InsufficientDataActions"}


class Alarms:
    """The alarms of all stacks.

    Args:
        scope: pins MiniStack's account and region.
    """

    def __init__(self, scope: Callable[[], AbstractContextManager[None]]) -> None:
        self._scope = scope
        self._alarms: dict[str, Alarm] = {}
        self._timer = threading.Thread(target=self._repeat, daemon=True, name="alarms")

    def install(self) -> None:
        """Put this into MiniStack, whose own evaluation ignores dimensions, periods and missing data."""
        cloudwatch._evaluate_alarm = lambda _alarm: None
        cloudwatch._dispatch_alarm_actions = _recording_actions(cloudwatch._dispatch_alarm_actions)
        record, log = provisioners._cw_metric_alarm_record, lambda_svc._emit_lambda_logs

        def alarm_record(name: str, properties: dict[str, Any]) -> Any:  # noqa: ANN401  # MiniStack's own
            old = self._alarms.get(name) if name in cloudwatch._alarms else None
            self._alarms[name] = Alarm(properties, old.created_at if old else time.time(), _points)
            return record(name, _without_expression(properties))

        def emit_logs(function: Any, request_id: str, text: str, *more: Any, **options: Any) -> None:  # noqa: ANN401
            _extract_metrics(text or "")
            log(function, request_id, text, *more, **options)

        provisioners._cw_metric_alarm_record, lambda_svc._emit_lambda_logs = alarm_record, emit_logs

    def start(self) -> dict[str, str]:
        """Evaluate all alarms now, and then every ten seconds, where AWS does it each minute. Return their states."""
        if not self._timer.is_alive():
            self._timer.start()
        return self._evaluate()

    def _repeat(self) -> None:
        while True:
            time.sleep(10)
            self._evaluate()

    def _evaluate(self) -> dict[str, str]:
        states = {}
        with self._scope():
            for name, alarm in list(self._alarms.items()):
                if stored := cloudwatch._alarms.get(name):
                    alarm.state = stored["StateValue"]
                    states[name] = alarm.evaluate(time.time())
                    change = {"AlarmName": name, "StateValue": states[name], "StateReason": "Evaluated by the lab"}
                    cloudwatch._set_alarm_state({}, change, is_cbor=False, is_json=True)
        return states


def _recording_actions(dispatch: Callable[..., None]) -> Callable[..., None]:
    """Add each notification to its alarm's history, in which MiniStack keeps only the changes of state."""

    def dispatch_and_record(alarm: dict[str, Any], old_state: str, new_state: str, reason: str) -> None:
        dispatch(alarm, old_state, new_state, reason)
        if alarm.get("ActionsEnabled", True):
            for topic in alarm.get(_ACTIONS_OF_STATE[new_state]) or ():
                cloudwatch._history_entries().append(_action_item(alarm["AlarmName"], topic))

    return dispatch_and_record


def _action_item(alarm: str, topic: str) -> dict[str, str]:
    """Return a history item as in https://github.com/aws/aws-sdk-java/issues/1723. No policy is evaluated."""
    if topic in sns._topics:
        summary = f"Successfully executed action {topic}"
        result = {"actionState": "Succeeded", "error": None}
    else:
        summary = f"Failed to execute action {topic}"
        result = {"actionState": "Failed", "error": "Topic does not exist"}
    return {
        "AlarmName": alarm,
        "AlarmType": "MetricAlarm",
        "Timestamp": cloudwatch._ts_iso(time.time()),
        "HistoryItemType": "Action",
        "HistorySummary": summary,
        "HistoryData": json.dumps({**result, "notificationResource": topic}),
    }


def _points(metric: Mapping[str, Any]) -> Points:
    dimensions = {each["Name"]: each["Value"] for each in metric.get("Dimensions", ())}
    found = cloudwatch._metrics.get((metric["Namespace"], metric["MetricName"], cloudwatch._dims_key(dimensions)), ())
    return sorted((each["Timestamp"], each["Value"]) for each in found)


def _extract_metrics(log: str) -> None:
    """Publish the lines in CloudWatch's embedded metric format."""
    for line in (each for each in log.splitlines() if each.startswith('{"_aws"')):
        entry = json.loads(line)
        for group in entry["_aws"]["CloudWatchMetrics"]:
            for names in group["Dimensions"]:
                for metric in (each["Name"] for each in group["Metrics"]):
                    for value in entry[metric] if isinstance(entry[metric], list) else [entry[metric]]:
                        dimensions = {name: entry[name] for name in names}
                        cloudwatch.record_metric(group["Namespace"], metric, value, dimensions=dimensions)


def _without_expression(alarm: dict[str, Any]) -> dict[str, Any]:
    """Have MiniStack store one metric in place of an expression, which it refuses."""
    metrics = [each["MetricStat"]["Metric"] for each in alarm.get("Metrics", []) if "MetricStat" in each]
    return {**alarm, **metrics[0], "Metrics": []} if metrics else alarm
