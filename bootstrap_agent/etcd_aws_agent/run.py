"""The agent's loop: read the record, inspect the disk, decide, then act or wait."""

from __future__ import annotations

import random
import time
from collections.abc import Callable

from etcd_aws_agent import backoff, disk, render
from etcd_aws_agent.aws import Aws
from etcd_aws_agent.errors import AgentError, ExitCode, ReadError, RecordError
from etcd_aws_agent.plan import (
    NOT_MOUNTED,
    Absent,
    Action,
    Decision,
    Identity,
    ReadResult,
    Unreadable,
    plan_member,
    plan_proxy,
)
from etcd_aws_agent.record import Record, parse_record
from etcd_aws_agent.restore import remove_leftovers, restore
from etcd_aws_agent.settings import Settings, record_parameter


class Agent:
    """Writes the peers file of one instance. `log` takes an event and its fields."""

    def __init__(self, settings: Settings, identity: Identity, *, aws: Aws, log: Callable[..., None]) -> None:
        self.settings = settings
        self._identity = identity
        self._log = log
        self._aws = aws
        self._cluster_name = settings.cluster_name
        self._is_data_dir_visible = not settings.is_in_container or disk.is_mounted(settings.data_dir)
        self._started_at = time.monotonic()
        self._reads = 0  # all attempts to read the record
        self._failures = 0  # consecutive failed reads of the record
        self._failing_since = 0.0  # when the first of those failed reads happened

    def run(self) -> ExitCode:
        """Poll the record until there is something to do or the deadline passes. Act, and return the exit code."""
        if not self._is_data_dir_visible:
            self._log("warning", reason=NOT_MOUNTED, data_dir=self.settings.data_dir)

        logged_reason = None
        while True:
            decision, record = self.decide()
            if decision.action is not Action.WAIT:
                return self._act(decision, record)

            waited_s = time.monotonic() - self._started_at
            remaining_s = float("inf") if self.settings.deadline_s is None else self.settings.deadline_s - waited_s
            if remaining_s <= 0:
                self._log("gave up", reason=decision.reason, exit=int(decision.exit_code))
                return decision.exit_code

            if decision.reason != logged_reason:
                logged_reason = decision.reason
                self._log("waiting", reason=decision.reason)
            time.sleep(min(self._delay_s(waited_s), remaining_s))

    def watch(self, interval_s: float) -> None:
        """Update the peers file about every `interval_s` seconds, forever. After a failure, keep the existing file."""
        self._log("watching", every_s=f"{interval_s:g}")
        while True:
            # Proxies that were started at the same time must not all call AWS at the same time.
            time.sleep(interval_s * random.uniform(0.5, 1.5))  # noqa: S311
            try:
                # With ASG_BY_TAG this resets the name to empty, which makes decide() look up the group again.
                self._cluster_name = self.settings.cluster_name
                decision, record = self.decide()
                if decision.action is Action.WRITE:
                    self._act(decision, record)
                else:
                    self._log("kept", reason=decision.reason)
            except (AgentError, OSError) as error:
                self._log("kept", reason=error)

    def decide(self) -> tuple[Decision, Record | None]:
        """Return what to do, and the record if the peers file is to be written from it. Changes nothing."""
        result = self._read_record()
        local = disk.inspect(self.settings.data_dir, self.settings.peers_file, self._identity)
        local = local._replace(is_data_dir_visible=self._is_data_dir_visible)
        if self.settings.is_proxy:
            decision = plan_proxy(result, has_own_peers_file=local.has_own_peers_file)
        else:
            decision = plan_member(result, self._identity, local)

        if decision.action is Action.WRITE and isinstance(result, Record):
            return decision, result
        return decision, None

    def peers_file(self, decision: Decision, record: Record) -> str:
        """Return the text of the peers file."""
        return render.peers_file(record, decision.state, self._identity, self.settings)

    def _read_record(self) -> ReadResult:
        """Read and parse the record, and track for how long reads have been failing."""
        self._reads += 1
        try:
            if not self._cluster_name:  # a proxy with ASG_BY_TAG knows only the group's Name tag
                self._cluster_name = self._aws.group_named(self.settings.group_tag)
            name = record_parameter(self._cluster_name)
            parameter = self._aws.parameter(name)
            if parameter is None:
                result: ReadResult = Absent()
            else:
                text, version = parameter
                result = parse_record(text, parameter=name, version=version)
        except RecordError as error:  # the read itself has succeeded
            result = error
        except ReadError as error:
            now = time.monotonic()
            if not self._failures:
                self._failing_since = now
            self._failures += 1
            return Unreadable(str(error), failing_for_s=now - self._failing_since)

        self._failures = 0
        return result

    def _act(self, decision: Decision, record: Record | None) -> ExitCode:
        """Carry out a decision and log it. `record` is None unless the peers file is to be written."""
        fields: dict[str, object] = {"instance": self._identity.instance_id, "cluster": self._cluster_name}
        if record is not None:
            text = self.peers_file(decision, record)
            # The agent may be stopped after any of these steps. In this order, its next run can safely continue
            # (docs/contributing/decisions/0003).
            if decision.moves_data_aside:
                fields["moved_to"] = disk.move_data_aside(self.settings.data_dir)
            if decision.marker is not None:  # a file that says which cluster and member the data belongs to
                disk.write_marker(self.settings.data_dir, decision.marker)
            if decision.snapshot is not None:
                self._log("restoring", snapshot=decision.snapshot.key, version=decision.snapshot.version)
                restore(record, decision.snapshot, self._identity, self.settings, self._aws.download)
            else:
                remove_leftovers(self.settings.data_dir)

            changed = disk.write_if_changed(self.settings.peers_file, text)
            if self.settings.is_proxy:
                disk.remove_cluster_file_of_proxy(self.settings.data_dir)
            fields.update(state=decision.state, file=self.settings.peers_file, changed=str(changed).lower())

        waited_s = f"{time.monotonic() - self._started_at:.1f}"
        exit_code = int(decision.exit_code)
        self._log(decision.action.value, reason=decision.reason, **fields, waited_s=waited_s, exit=exit_code)
        return decision.exit_code

    def _delay_s(self, waited_s: float) -> float:
        """Return how long to wait before the next read of the record."""
        jitter = random.random()  # noqa: S311
        if self.settings.is_proxy:  # there may be a thousand proxies, so they back off even if their reads succeed
            return backoff.exponential_delay(self._reads, jitter)
        if self._failures:
            return backoff.exponential_delay(self._failures, jitter)
        return backoff.polling_delay(waited_s, jitter)
