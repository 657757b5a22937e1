"""Measures the deployed stack in a lab."""

import json
import math
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime
from itertools import pairwise
from pathlib import Path
from typing import Any, Final

from etcd_aws_cluster.api.parameters import Parameter
from etcd_aws_cluster.api.reasons import Reason
from lab import Lab
from lab.kv import FAILURES, Kv
from lab.paths import ROOT, LabError
from lab.settings import PRODUCTION, without_newer_settings
from lab.setup import python_path

_TIMEOUT_S: Final = 240.0
_SCHEDULE_S: Final = 60.0
_NEVER_S: Final = 1e9
_DURATION: Final = re.compile(r"REPORT RequestId: (\S+)\tDuration: ([\d.]+) ms")


class Deployed:
    """The stack with the settings of ``etcd-aws init --production``.

    Args:
        lab: a started lab.
        sources: the checkout whose stack, agent and command are measured.

    Attributes:
        first_boot_s: how long the agent took on the new host of the last :meth:`replace`.
    """

    def __init__(self, lab: Lab, sources: Path = ROOT) -> None:
        self._lab = lab
        self._sources = sources
        self.tls = lab.tls
        self.urls = lab.client_urls
        self.first_boot_s = 0.0
        self._replaced_at_ms = 0

    def deploy(self, more_settings: Mapping[str, str] | None = None) -> None:
        """Deploy the stack, and turn off what would make a time depend on luck or on the simulator."""
        lab = self._lab
        lab.use_sources(self._sources)
        settings = PRODUCTION if self._sources == ROOT else without_newer_settings(PRODUCTION)
        lab.deploy({**settings, **(more_settings or {})})
        events = lab.client("events")
        for rule in events.list_rules()["Rules"]:
            if rule.get("ScheduleExpression"):  # _wait() sends the scheduled events
                events.disable_rule(Name=rule["Name"])
        lab.control.tell("/pace", health_check_s=_NEVER_S)
        lab.wait_in_service(3, _TIMEOUT_S)
        self.tls.ready()

    def settle(self) -> None:
        """Run the controller until it has nothing left to do, and wait until it is idle."""
        lab = self._lab
        lab.wait_for(lambda: lab.run_now(_TIMEOUT_S)["decision"] == "Settled", _TIMEOUT_S, "the cluster to settle")
        self._begin()

    def run_controller_each_minute(self, ended: threading.Event) -> None:
        """Send the scheduled events at the pace of AWS, until ``ended`` is set."""
        while not ended.is_set():
            self._lab.send_scheduled_event()
            ended.wait(_SCHEDULE_S)

    def pids(self) -> list[int]:
        """The process IDs of the members."""
        return [self._lab.etcd_pid(instance_id) for instance_id in self._lab.instances()]

    def form(self, *, cold: bool = False) -> float:
        """Start an empty cluster. Return the seconds until all three instances are in service."""
        lab = self._lab
        self._command("discard", "--yes")
        lab.scale(0)
        lab.wait_in_service(0, _TIMEOUT_S)
        began = self._begin(cold=cold)
        lab.scale(3)
        took_s = self._wait(began, "InService", 3)
        lab.ssm.delete_parameters(Names=[Parameter.DISCARD.of(lab.state.cluster)])
        return took_s

    def replace(self, *, leader: bool, cold: bool = False) -> float:
        """Kill a host and report it to the group. Return the seconds until its replacement is in service."""
        victim = self.member(leader=leader)
        began = self._begin(cold=cold)
        self._replaced_at_ms = int(time.time() * 1000)
        self._kill_and_report(victim)
        took_s = self._wait(began, "InService")
        self.first_boot_s = self._wait(began, "agent-done") - self._wait(began, "agent-started")
        self._wait_until_healed()
        return took_s

    def link_check_s(self) -> float:
        """Return how long the controller has waited for the links of the member that the last :meth:`replace` added."""
        self._lab.run_now(_TIMEOUT_S)  # the log of the previous run may not be complete until then
        lines = self._lab.function_log(since_ms=self._replaced_at_ms)
        entries = [json.loads(line) for line in lines if line.startswith("{")]
        decisions = [entry for entry in entries if entry.get("message") == "decision"]
        return sum(
            _logged_at(following) - _logged_at(decision)
            for decision, following in pairwise(decisions)
            if decision["reason"] == Reason.LEARNER_UNREACHED.name
        )

    def detect_and_replace(self, ec2: str, patience_s: float) -> tuple[float, float]:
        """Kill a host without a report. Return the seconds until its replacement launches, and until it is in service.

        Args:
            ec2: what EC2 says about the instance: ``terminated`` or ``impaired``.
            patience_s: how long to wait for the launch. After that, both times are infinite.
        """
        victim = self.member(leader=False)
        began = self._begin()
        self._lab.kill(victim, ec2=ec2)
        try:
            launch_s = self._wait(began, "Pending", timeout_s=patience_s)
        except TimeoutError:
            self._kill_and_report(victim)
            self._wait(began, "InService")
            return math.inf, math.inf
        else:
            return launch_s, self._wait(began, "InService")
        finally:
            self._wait_until_healed()

    def refresh(self) -> float:
        """Replace all instances by an instance refresh. Return the seconds until the last old one is terminated."""
        lab, began = self._lab, self._begin()
        lab.refresh()
        took_s = self._wait(began, "Terminated", 3)
        lab.wait_for(lambda: lab.refresh_status()[0] == "Successful", _TIMEOUT_S, "the instance refresh to end")
        return took_s

    def restart_agent(self) -> float:
        """Kill an etcd, so that its unit runs the agent again. Return the seconds that the agent took."""
        victim = self.member(leader=False)
        began = self._begin()
        self._lab.signal_etcd(victim, signal.SIGKILL)
        self._wait(began, "etcd-started")
        self._lab.wait_for(self._all_serve, _TIMEOUT_S, f"etcd to serve again on {victim}")
        return self._wait(began, "agent-done") - self._wait(began, "agent-started")

    def idle_run(self, *, cold: bool = False) -> float:
        """Return the duration that Lambda reports for a run of the controller that has nothing to do, in seconds."""
        self._begin(cold=cold)
        since_ms = int(time.time() * 1000)
        run = self._lab.run_now(_TIMEOUT_S)
        if run["decision"] != "Settled":
            raise LabError(f"the controller had something to do: {run}")
        reports = map(_DURATION.match, self._lab.function_log(since_ms=since_ms))
        return {found[1]: float(found[2]) for found in reports if found}[run["function_request_id"]] / 1000

    def member(self, *, leader: bool) -> str:
        """Return the instance of the leader, or of a follower."""
        etcdctl = self._lab.etcdctl
        leading = etcdctl.leader()
        return next(str(each["name"]) for each in etcdctl.members() if (each["ID"] == leading) is leader)

    def _command(self, name: str, *options: str) -> None:
        state = self._lab.state
        command = [sys.executable, "-m", "etcd_aws", name, state.cluster, *options]
        environment = {**self._lab.operator_environment(), "PYTHONPATH": python_path(self._sources)}
        subprocess.run(command, cwd=self._sources, env=environment, stdout=subprocess.DEVNULL, check=True)

    def _kill_and_report(self, instance_id: str) -> None:
        self._lab.kill(instance_id)
        self._lab.autoscaling.set_instance_health(
            InstanceId=instance_id, HealthStatus="Unhealthy", ShouldRespectGracePeriod=False
        )

    def _all_serve(self) -> bool:
        with Kv(self.tls) as kv, suppress(*FAILURES):
            return all(kv.get(url, "any") for url in self.urls())
        return False

    def _wait_until_healed(self) -> None:
        lab = self._lab
        lab.wait_in_service(3, _TIMEOUT_S)
        lab.wait_for(lambda: lab.etcdctl.voters() == set(lab.instances()), _TIMEOUT_S, "a voter for each instance")

    def _begin(self, *, cold: bool = False) -> float:
        """Wait until the controller is idle, end all functions' processes for a cold start, and return the time."""
        lab = self._lab
        lab.wait_for_idle_controller(_TIMEOUT_S)
        if cold:
            lab.kill_function()
        return time.monotonic()

    def _wait(self, began: float, state: str, count: int = 1, timeout_s: float = _TIMEOUT_S) -> float:
        """Return the seconds from ``began`` until the lab's journal shows that ``count`` instances reached a state.

        The first scheduled run comes half a minute after ``began``, which is the average wait for it.
        """
        now = time.monotonic()
        deadline, next_run = now + timeout_s, now + (began + _SCHEDULE_S / 2 - now) % _SCHEDULE_S
        journal: list[dict[str, Any]] = []
        while time.monotonic() < deadline:
            journal += self._lab.transitions(after=journal[-1]["seq"] if journal else 0, wait_s=0.5)
            times = [float(each["at"]) - began for each in journal if each["to"] == state and each["at"] >= began]
            if len(times) >= count:
                return times[count - 1]
            if time.monotonic() >= next_run:
                self._lab.send_scheduled_event()
                next_run += _SCHEDULE_S
        raise TimeoutError(f"waited {timeout_s:g} s for {count} times {state}; now {self._lab.instances()}")


def _logged_at(entry: Mapping[str, Any]) -> float:
    return datetime.fromisoformat(entry["timestamp"]).timestamp()
