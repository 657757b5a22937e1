"""One seed of commands. It begins and ends with a healthy cluster, so the next seed can use the same one."""

import contextlib
import functools
import json
import math
import os
import random
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Final

from etcd_aws.client.health import health
from etcd_aws.client.status import DecisionKind, parse_status
from etcd_aws_cluster.api.names import status_name
from lab.clients import Clients
from lab.local_aws.habits.model import MAX_READ_LAG_S
from lab.paths import LabError, etcd_version
from lab.threads import in_background
from lab.torture.backups import Backups
from lab.torture.checker import unexpected_errors
from lab.torture.commands import checker, terminal
from lab.torture.commands.evidence import Evidence, Run
from lab.torture.commands.incidents import Scene, script_for
from lab.torture.commands.plan import SETTINGS_NAME, SIZE, Action
from lab.torture.commands.witness import Witness
from lab.torture.habits import SeedHabits
from lab.torture.trial import Result

if TYPE_CHECKING:
    import threading
    from collections.abc import Iterator

    from etcd_aws.client.status import Status
    from lab.torture.commands.incidents import Stack
    from lab.torture.commands.plan import Incident, Kill, Plan, Round, Step

_TIMEOUT_S: Final = 300.0
_PATIENCE_AFTER_HOST_LOSS_S: Final = 25.0
"""A command may then wait for one of the product's long timeouts. The operator kills it instead."""
_PAUSE_S: Final = 3.0
_STATUS_PAUSE_S: Final = 1.5
_EVENT_EACH_S: Final = 5.0
_ATTEMPTS: Final = 4
"""How often the operator runs a command that has to succeed. AWS's bad habits may let it fail."""


class CommandTrial:
    """One seed.

    Args:
        stack: has a healthy cluster.
        bad_habits: whether AWS is late, slow and sometimes fails.
    """

    def __init__(self, stack: Stack, plan: Plan, *, bad_habits: bool) -> None:
        lab = stack.lab
        self._habits = SeedHabits(lab, plan.seed, is_wanted=bad_habits)
        self._lab = lab
        self._plan = plan
        self._dice = random.Random(plan.seed)  # noqa: S311 - no secret
        self._clients = Clients(lab.client_urls, lab.tls, writers=2, pause_s=0.3)
        self._witness = Witness(lab, self._clients)
        self._evidence = Evidence(writes=self._clients.history.writes)
        self._first_backup_at = 0
        self._scene = Scene(
            stack=stack,
            habits=self._habits,
            witness=self._witness,
            evidence=self._evidence,
            wait_for_clients=self._wait_for_clients,
        )
        self._is_impatient = False
        self._settled_status: Status | None = None
        self._log: list[str] = []
        self._earlier_hosts = {host["instance_id"] for host in lab.hosts() if not host["powered"]}
        self.result = Result(plan.seed, SIZE, SETTINGS_NAME, etcd_version(Path(lab.state.etcd)))

    def run(self) -> Result:
        """Run the seed. Errors are reported in the result, not raised."""
        began = time.time()
        result = self.result
        try:
            self._operate()
            self._judge()
        except Exception as error:  # noqa: BLE001  # a seed that could not be judged has failed, and the next one is run
            result.problems.append(f"{type(error).__name__}: {error}")

        self._log = self._lab.function_log(since_ms=int(began * 1000))
        result.problems += unexpected_errors(self._log)

        history = self._clients.history
        result.applied = [{"kind": _summary(run), "problem": ""} for run in self._evidence.runs]
        result.strikes = len(self._habits.strikes())
        result.seconds = round(time.time() - began, 1)
        result.writes = len(history.writes)
        result.longest_gap_s = round(history.longest_gap_s(), 2)
        result.replaced = len(self.instances()) - SIZE
        result.load = round(os.getloadavg()[0], 1)
        return result

    def instances(self) -> list[str]:
        """The instances of this seed, terminated ones too."""
        return [host["instance_id"] for host in self._lab.hosts() if host["instance_id"] not in self._earlier_hosts]

    def evidence(self) -> dict[str, str]:
        """The files to keep of a failed seed, by name."""
        offset = time.time() - time.monotonic()
        commands = [
            f"{datetime.fromtimestamp(run.began + offset, UTC):%H:%M:%S.%f} {run} ended at {run.ended:.1f} "
            f"with {run.exit_code}, writable: {run.writable}\n{run.output}"
            for run in self._evidence.runs
        ]
        return {
            "schedule.txt": str(self._plan),
            "result.json": json.dumps(asdict(self.result), indent=1),
            "function.log": "\n".join(self._log),
            "habits.log": self._habits.log(),
            "commands.log": "\n".join(commands),
            "evidence.json": json.dumps(asdict(self._evidence), default=sorted),
        }

    def _operate(self) -> None:
        with self._clients, self._witness, self._habits.enabled(), in_background(self._send_events_until):
            self._kill_a_restore(self._plan.killed_restore)
            for round_ in self._plan.rounds:
                with self._aftermath():
                    self._play(round_)
                if round_.incident or round_ is self._plan.rounds[-1]:
                    self._recover()

    def _send_events_until(self, ended: threading.Event) -> None:
        """Play the controller's schedule, but without the wait of a minute after a run that has failed."""
        while not ended.wait(_EVENT_EACH_S):
            self._lab.send_scheduled_event()

    def _judge(self) -> None:
        evidence = self._evidence
        evidence.clusters = list(self._witness.clusters.values())
        evidence.final_keys = frozenset(self._clients.kept())
        evidence.snapshots = self._witness.read_snapshots({name for run in evidence.runs for name in run.snapshots()})

        self.result.lost = len(checker.lost_writes(evidence))
        self.result.problems += checker.judge(evidence)

    # -- rounds -------------------------------------------------------------------------------------------------------

    def _kill_a_restore(self, step: Step) -> None:
        """Kill a restore of the running cluster. A cluster must then serve, although no further command is run."""
        for _ in range(_ATTEMPTS):
            self._require_success("backup")
            self._first_backup_at = math.ceil(time.time())
            with self._aftermath():
                run = self._perform(step)
            self._wait_for_clients()
            if run.was_killed:
                return
            if run.exit_code and not self._habits.is_wanted:
                raise LabError(f"{run} failed on a healthy cluster: {run.output}")
            step = replace(step, kill=replace(step.kill, after_s=0.0) if step.kill else None)
        raise LabError(f"the restore ended {_ATTEMPTS} times before it could be killed")

    def _play(self, round_: Round) -> None:
        if round_.incident:
            self._perform_beside(round_.incident, *round_.steps)
            return

        with ThreadPoolExecutor(len(round_.steps)) as operators:
            performances = [operators.submit(self._perform, step) for step in round_.steps]
            if round_.host_loss:
                time.sleep(round_.host_loss.at_s)
                self._is_impatient = True
                self._scene.kill_hosts(["terminated"] * round_.host_loss.count)
        for performance in performances:
            performance.result()

    def _perform_beside(self, incident: Incident, restore: Step, *others: Step) -> None:
        script = script_for(self._scene, incident)
        cue = terminal.Cue(incident.phase, script.at_phase) if incident.phase else None
        script.before_restore()

        with ThreadPoolExecutor() as operators:
            performances = [operators.submit(self._perform, step) for step in others]
            try:
                self._restore(restore, cue)
            finally:
                script.after_restore()
        for performance in performances:
            performance.result()

    def _recover(self) -> None:
        """Do what the status advises, until the cluster serves."""
        status = self._settled_status
        if status and health(status) == "stopped":
            with self._aftermath():
                self._require_success("start")
        elif status and status.has_lost_quorum:
            self._end_outage()
            with self._aftermath():
                self._require_success("restore", "--yes", "--force")
        self._wait_for_clients()

    @contextlib.contextmanager
    def _aftermath(self) -> Iterator[None]:
        """After the commands in the ``with`` block, let the cluster settle, and find out what they have done."""
        began = time.monotonic()
        instances = set(self._lab.instances())
        yield

        self._settled_status = self._settle()
        if set(self._lab.instances()) == instances:
            return
        for run in self._evidence.runs:
            if run.began > began:
                run.has_taken_effect = run.has_failed
        self._look_up([run for run in self._evidence.runs if run.command == "restore" and run.acts_until > began])

    def _look_up(self, restores: list[Run]) -> None:
        """Look where the data is that restores have replaced after their commands had ended."""
        unfinished = [restore for restore in restores if restore.exit_code]
        if not unfinished:
            return

        names = self._run("status").newer_data()
        if len(restores) > 1:  # the status has only the last restore
            names += self._run("backup", "--list").newer_data()
        for restore in unfinished:
            restore.looked_up += tuple(names)

    def _end_outage(self) -> None:
        self._evidence.end_outage(time.monotonic())
        self._is_impatient = False

    # -- commands -----------------------------------------------------------------------------------------------------

    def _perform(self, step: Step) -> Run:
        time.sleep(step.at_s)
        if step.action.command == "restore":
            return self._restore(step)
        if step.action is Action.PAUSE:
            run = self._run("pause", "--for", "1h", "--reason", "torture run", kill=step.kill)
            time.sleep(_PAUSE_S)
            self._require_success("resume")
            return run

        options = ["--yes"] if step.action in {Action.STOP, Action.REFRESH} else []
        return self._run(step.action.command, *options, kill=step.kill)

    def _restore(self, step: Step, cue: terminal.Cue | None = None) -> Run:
        options = [] if step.is_interactive else ["--yes"]
        if step.is_forced:
            options.append("--force")
        if step.may_repeat:
            options.append("--again")
        restore = functools.partial(self._run, "restore", kill=step.kill, cue=cue)

        if step.action in {Action.RESTORE_SNAPSHOT, Action.UNDO}:
            return restore(self._choose_snapshot(step.action), *options)

        with contextlib.suppress(LabError):  # continuous backup runs only once a minute, which most seeds would miss
            Backups(self._lab).store_changes()
        if step.action is Action.RESTORE_NEWEST:
            return restore(*options)

        moment = self._dice.randint(self._first_backup_at, math.ceil(time.time()))
        time.sleep(max(0.0, moment - time.time()))
        run = restore(datetime.fromtimestamp(moment, UTC).isoformat(), *options)
        run.asked_until = moment + time.monotonic() - time.time()
        return run

    def _choose_snapshot(self, action: Action) -> str:
        """Return a name that a command of this seed has printed."""
        runs = list(self._evidence.runs)
        replaced = list(filter(None, map(Run.replaced, runs)))
        if action is Action.UNDO and replaced:
            return replaced[-1]
        return [name for run in runs if run.arguments == ("backup",) for name in run.snapshots()][-1]

    def _require_success(self, *arguments: str) -> None:
        for _ in range(_ATTEMPTS if self._habits.is_wanted else 1):
            run = self._run(*arguments)
            if run.exit_code == 0:
                return
        raise LabError(f"{run} ended with {run.exit_code}: {run.output}")

    def _run(self, *arguments: str, kill: Kill | None = None, cue: terminal.Cue | None = None) -> Run:
        run = Run(arguments=arguments, began=time.monotonic())
        self._evidence.runs.append(run)

        def gives_up() -> bool:
            lost_at = self._evidence.outage_began
            if lost_at is None or not self._is_impatient:
                return time.monotonic() > run.began + _TIMEOUT_S
            return time.monotonic() > max(run.began, lost_at) + _PATIENCE_AFTER_HOST_LOSS_S

        terminal.execute(self._lab, run, gives_up, kill=kill, cue=cue)
        if run.ended > run.began + _TIMEOUT_S:
            self.result.problems.append(f"{run} did not end within {_TIMEOUT_S:g} s")

        if run.exit_code == 0:
            run.acts_until = run.ended
            run.writable, run.keys = self._witness.probe()
            run.probed_at = time.monotonic()
            if run.command == "restore":
                self._let_witness_read(run.writable)
        return run

    # -- waiting ------------------------------------------------------------------------------------------------------

    def _let_witness_read(self, cluster_id: int | None) -> None:
        def is_read_or_gone() -> bool:
            return cluster_id is None or self._witness.has_read(cluster_id) or not self._witness.writable_cluster()

        self._lab.wait_for(is_read_or_gone, _TIMEOUT_S, "the keys of the restored cluster")

    def _settle(self) -> Status:
        """Wait until the controller has done all that it can do without an operator, and return the status then."""
        # The status function's reads may not show yet what a command has written without waiting for the effect.
        written_at = [run.ended for run in self._evidence.runs if run.exit_code or run.command == "resume"]
        if written_at and self._habits.is_wanted:
            time.sleep(max(0.0, max(written_at) + MAX_READ_LAG_S - time.monotonic()))

        has_outage = self._evidence.outage_began is not None

        def settled_status() -> Status | None:
            # A status costs much more processor time than this look at the group.
            if not has_outage and set(self._lab.instances().values()) - {"InService"}:
                return None

            status = self._status()
            is_lost = has_outage and status.has_lost_quorum and not status.is_restoring
            if is_lost or health(status) == "stopped" or _is_ready(status):
                return status
            time.sleep(_STATUS_PAUSE_S)
            return None

        status = self._lab.wait_for(settled_status, _TIMEOUT_S, "the cluster to serve, or to be stopped or lost")
        assert status is not None  # noqa: S101 - for the type checker
        if status.is_restoring:  # the restore of a stopped cluster takes effect at its start
            return status

        # The checker explains a new cluster only by commands that were still acting when the clients found it.
        if _is_ready(status):
            self._let_witness_read(self._witness.writable_cluster())

        for run in self._evidence.runs:
            run.acts_until = min(run.acts_until, time.monotonic())
        if not status.has_lost_quorum:
            self._end_outage()
        return status

    def _wait_for_clients(self) -> None:
        writes = self._clients.history.writes
        now = time.monotonic()

        def is_served() -> bool:
            return writes[-1].began > now and self._witness.has_read(writes[-1].header.cluster_id)

        self._lab.wait_for(is_served, _TIMEOUT_S, "the cluster to accept the clients' writes")

    def _status(self) -> Status:
        """Invoke the status function. The habits spare this call, but not the calls of the function."""
        function = status_name(self._lab.state.cluster)
        for _ in range(_ATTEMPTS):
            response = self._lab.client("lambda").invoke(FunctionName=function, Payload="{}")
            result = json.load(response["Payload"])
            if "FunctionError" not in response:
                return parse_status(result)
        raise LabError(f"the status function failed: {result}")


def _is_ready(status: Status) -> bool:
    group = status.group
    return (
        status.healthy_voters == status.voters == SIZE
        and [instance["lifecycle"] for instance in status.instances] == ["InService"] * SIZE
        and status.plan.decision is DecisionKind.SETTLED
        and status.accepts_writes
        and not status.is_restoring
        and not (group and group["refresh"])
    )


def _summary(run: Run) -> str:
    if not run.was_killed:
        return f"{run.command} {run.exit_code}"
    if run.command == "restore":
        return f"restore killed at its {terminal.last_phase(run.output)}"
    return f"{run.command} killed"
