"""Reads the logs of the run's functions and members, and shortens each to its errors and its last entries."""

import json
import re
import threading
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from botocore.exceptions import ClientError

from acceptance.journal import unwrap
from acceptance.masking import LineMasker
from acceptance.names import CLUSTER, is_member_log_group, is_own_log_group
from acceptance.run_folder import utc_time

_OVERLAP_S = 120
"""Entries can reach CloudWatch late, so each query overlaps the previous query by this much."""
_FIRST_PROBLEMS = 20
_LAST_PROBLEMS = 40
_LAST_ENTRIES = 5
_LAMBDA_ROUTINE = re.compile(r"(INIT_START|START|END|REPORT) (?!.*Status: (timeout|error))")
_UNINFORMATIVE_KEY = re.compile(r"timestamp|ts|service|cold_start|xray_trace_id|function_\w+")
"""Without these keys, the repetitions of an entry are equal."""


class _Entry(NamedTuple):
    at_s: float
    text: str
    level: str | None

    @property
    def is_problem(self) -> bool:
        return self.level not in {"DEBUG", "INFO"}


class _Log:
    """The entries of a function, or of one of a member's streams."""

    def __init__(self, *, is_member: bool) -> None:
        self._is_member = is_member
        self._entries: dict[tuple[int, str], _Entry | None] = {}
        self._masker = LineMasker()

    def add(self, event: Mapping[str, Any]) -> None:
        key = (event["timestamp"], event["message"])
        if key in self._entries:
            return

        at_s = event["timestamp"] / 1000
        message = event["message"]
        if self._is_member:
            at_s, message = unwrap(at_s, message)
        self._entries[key] = _parse(at_s, message, self._masker)

    def summary(self) -> list[str]:
        entries = sorted(filter(None, self._entries.values()), key=lambda entry: entry.at_s)
        problems = [entry for entry in entries if entry.is_problem]
        warnings = [entry for entry in problems if entry.level == "WARN"]
        errors = [entry for entry in problems if entry.level != "WARN"]
        ordinary_entries = [entry for entry in entries if not entry.is_problem]

        if self._is_member:
            parts = {
                # Not shortened, because a long stack trace, etcd's usage or a new start can follow the fatal line.
                "Errors and plain text:": _without_repetitions(errors),
                "Warnings:": _first_and_last(warnings),
            }
        else:
            parts = {"Errors, warnings and plain text:": _first_and_last(problems)}
        parts["The last ordinary entries:"] = _without_repetitions(ordinary_entries[-_LAST_ENTRIES:])

        summary = []
        for heading, lines in parts.items():
            if lines:
                summary += [heading, *lines]
        return summary


class LogReader:
    """Reads only what is new each time, and remembers the earlier entries."""

    def __init__(self, logs: Any, since_s: float) -> None:  # noqa: ANN401 - boto3's client
        self._logs = logs
        self._since_by_group: dict[str, float] = defaultdict(lambda: since_s)
        self._logs_by_group: dict[str, dict[str, _Log]] = defaultdict(dict)
        self._lock = threading.Lock()

    def read(self) -> Iterator[tuple[str, Sequence[str]]]:
        """Yield a title and a summary for each function, and for each stream of a member."""
        pages = self._logs.get_paginator("describe_log_groups").paginate(logGroupNamePattern=CLUSTER)
        groups = [name for name in pages.search("logGroups[].logGroupName") if is_own_log_group(name)]
        for group in groups:
            try:
                yield from self._summaries(group).items()
            except ClientError as error:
                yield f"{group} (unreadable)", [str(error)]

    def _summaries(self, group: str) -> dict[str, list[str]]:
        queried_at = time.time()
        paginator = self._logs.get_paginator("filter_log_events")
        pages = paginator.paginate(logGroupName=group, startTime=int(self._since_by_group[group] * 1000))
        events = list(pages.search("events"))

        with self._lock:
            self._since_by_group[group] = queried_at - _OVERLAP_S
            logs = self._logs_by_group[group]
            is_member = is_member_log_group(group)
            for event in events:
                # A member's streams are named after its instance.
                title = f"{event['logStreamName']} in {group}" if is_member else group
                logs.setdefault(title, _Log(is_member=is_member)).add(event)
            return {title: log.summary() for title, log in logs.items()}


def _parse(at_s: float, message: str, masker: LineMasker) -> _Entry | None:
    """Return an entry, or None for metrics and for Lambda's lines about an ordinary invocation."""
    if _LAMBDA_ROUTINE.match(message):
        return None
    try:
        fields = json.loads(message)
    except ValueError:
        fields = None

    if not isinstance(fields, dict):  # such as a traceback, or a line of the agent or of systemd
        return _Entry(at_s, "\n".join(map(masker.mask, message.splitlines())), level=None)
    if "_aws" in fields:
        return None
    text = json.dumps({key: value for key, value in fields.items() if not _UNINFORMATIVE_KEY.fullmatch(key)})
    return _Entry(at_s, text, level=str(fields.get("level", "")).upper())


def _first_and_last(entries: Sequence[_Entry]) -> list[str]:
    lines = _without_repetitions(entries)
    if omitted := lines[_FIRST_PROBLEMS:-_LAST_PROBLEMS]:
        lines[_FIRST_PROBLEMS:-_LAST_PROBLEMS] = [f"({len(omitted)} more)"]
    return lines


def _without_repetitions(entries: Sequence[_Entry]) -> list[str]:
    times_by_text = defaultdict(list)
    for entry in entries:
        times_by_text[entry.text].append(utc_time(entry.at_s))

    lines = []
    for text, times in times_by_text.items():
        repetitions = f"  ({len(times)} times until {times[-1]})" if len(times) > 1 else ""
        lines.append(f"{times[0]}  {text}{repetitions}")
    return lines
