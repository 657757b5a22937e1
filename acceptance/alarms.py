"""Reads the cluster's CloudWatch alarms."""

from __future__ import annotations

import json
from collections.abc import Mapping

import boto3.session

from acceptance.names import STACK


class AlarmReader:
    """Reads the current states and the history of the alarms in the cluster's stack."""

    def __init__(self, session: boto3.session.Session) -> None:
        self._cloudwatch = session.client("cloudwatch")

    def states(self) -> Mapping[str, str]:
        """Return the current states, by alarm name."""
        pages = self._cloudwatch.get_paginator("describe_alarms").paginate(AlarmNamePrefix=f"{STACK}-Monitoring")
        return {alarm["AlarmName"]: alarm["StateValue"] for page in pages for alarm in page["MetricAlarms"]}

    def has_fired(self, alarm: str) -> bool:
        """Whether the alarm has ever changed to ALARM."""
        return "ALARM" in self.evaluated_states(alarm)

    def evaluated_states(self, alarm: str) -> list[str]:
        """Return the alarm's changes to OK or ALARM, oldest first."""
        history = self._cloudwatch.describe_alarm_history(AlarmName=alarm, HistoryItemType="StateUpdate")
        changes = sorted(history["AlarmHistoryItems"], key=lambda change: change["Timestamp"])
        states = (json.loads(change["HistoryData"])["newState"]["stateValue"] for change in changes)
        return [state for state in states if state != "INSUFFICIENT_DATA"]
