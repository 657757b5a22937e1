"""Reads the cluster's CloudWatch alarms."""

import json
from collections.abc import Mapping
from typing import Any, Literal

import boto3.session

from acceptance.names import STACK

ALARM_PREFIX = f"{STACK}-Monitoring"


class AlarmReader:
    """Reads the current states and the history of the alarms in the cluster's stack."""

    def __init__(self, session: boto3.session.Session) -> None:
        self._cloudwatch = session.client("cloudwatch")

    def states(self) -> Mapping[str, str]:
        """Return the current states, by alarm name."""
        pages = self._cloudwatch.get_paginator("describe_alarms").paginate(AlarmNamePrefix=ALARM_PREFIX)
        return {alarm["AlarmName"]: alarm["StateValue"] for page in pages for alarm in page["MetricAlarms"]}

    def has_fired(self, alarm: str) -> bool:
        """Whether the alarm has ever changed to ALARM."""
        return "ALARM" in self.evaluated_states(alarm)

    def firing_reason(self, alarm: str) -> str:
        """Return CloudWatch's reason for the alarm's first change to ALARM."""
        firings = (state for state in self._history(alarm) if state["stateValue"] == "ALARM")
        return str(next(firings, {}).get("stateReason", "its history has no reason"))

    def evaluated_states(self, alarm: str) -> list[str]:
        """Return the alarm's changes to OK or ALARM, oldest first."""
        states = (state["stateValue"] for state in self._history(alarm))
        return [state for state in states if state != "INSUFFICIENT_DATA"]

    def topics(self, alarm: str) -> list[str]:
        """Return the ARNs of the topics that the alarm notifies when it fires."""
        (description,) = self._cloudwatch.describe_alarms(AlarmNames=[alarm])["MetricAlarms"]
        return description.get("AlarmActions", [])

    def delivery_problem(self, alarm: str) -> str | None:
        """Return a problem unless each of the alarm's topics has accepted its latest notification."""
        # A recorded action: https://github.com/aws/aws-sdk-java/issues/1723
        latest_actions = {action["notificationResource"]: action for action in self._history_data(alarm, "Action")}
        for topic in self.topics(alarm):
            action = latest_actions.get(topic)
            if action is None:
                return f"CloudWatch has not published {alarm} to {topic}"
            if action["actionState"] != "Succeeded":
                return f"CloudWatch could not publish {alarm} to {topic}: {action.get('error')}"
        return None

    def _history(self, alarm: str) -> list[dict[str, Any]]:
        """Return the states that the alarm has changed to, oldest first."""
        return [change["newState"] for change in self._history_data(alarm, "StateUpdate")]

    def _history_data(self, alarm: str, item_type: Literal["Action", "StateUpdate"]) -> list[dict[str, Any]]:
        """Return the data of the alarm's history items of one type, oldest first."""
        history = self._cloudwatch.describe_alarm_history(AlarmName=alarm, HistoryItemType=item_type)
        items = sorted(history["AlarmHistoryItems"], key=lambda item: item["Timestamp"])
        return [json.loads(item["HistoryData"]) for item in items]
