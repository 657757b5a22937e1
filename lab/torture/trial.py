"""One seed on a running lab: a new cluster forms, faults are injected, it settles, and the checker judges it."""

import contextlib
import itertools
import json
import os
import time
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from etcd_aws_cluster.api.parameters import MAX_DISCARD, Parameter, timed_request
from lab.clients import Clients
from lab.history import History, Read, Restore, Seen, Write, foreign_clusters, lost_writes, some
from lab.paths import LabError, etcd_version
from lab.threads import in_background
from lab.torture import checker
from lab.torture.backups import Backups
from lab.torture.deadline import Deadline
from lab.torture.faults import RESTORES, Applied, Kind
from lab.torture.habits import SeedHabits
from lab.torture.inject import Injector
from lab.torture.operator import Operator
from lab.torture.partial.trial import IncidentTrial
from lab.torture.roster import Roster
from lab.torture.schedule import PHASE_S, Schedule

if TYPE_CHECKING:
    import threading

    from lab import Lab

_EMPTY_S: Final = 240.0
_FORM_S: Final = 240.0
_SETTLED_RUN_S: Final = 20.0
_REFUSES_S: Final = 15.0  # how long the controller must keep refusing after the majority is lost
_REFUSAL: Final = ["QUORUM_LOST"]
_EVENT_EACH_S: Final = 2.0
_EVENTS_FOR_A_BACKUP: Final = 5  # more would use up the AWS faults that are meant for the controller
_POLL_S: Final = 0.3
_WRITERS: Final = 4
WRITE_PAUSE_S: Final = 0.03
_RESTORE_EACH: Final = 5  # every fifth seed ends with the loss of all hosts, and a restore
_HEALTH_CHECK_S: Final = (0.5, 30.0)
"""When Auto Scaling notices a dead host, in even and in odd seeds. In odd seeds the controller notices it first."""


@dataclass
class Result:
    """The result of one seed.

    Attributes:
        settings: the cluster's settings (:attr:`Schedule.settings`).
        etcd: its version.
        incident: the partial failure.
        incident_s: how long it took, including the recovery.
        applied: each fault with its targets, and why it could not be done if so.
        problems: what is wrong; nothing if it passed.
        replaced: instances that were launched after the first ones.
        lost: acknowledged writes that are not there, outside of the window that a restore has stated.
        rolled_back: acknowledged writes inside of such a window.
        verified: snapshots that continuous backup has verified.
        timed_out_runs: runs of the controller that its timeout ended.
        strikes: how often a bad habit of AWS has struck.
        load: the machine's load average when it ended.
    """

    seed: int
    size: int
    settings: str
    etcd: str = ""
    incident: str = ""
    incident_s: float = 0.0
    applied: list[dict[str, Any]] = field(default_factory=list)
    seconds: float = 0.0
    settled_s: float = 0.0
    writes: int = 0
    failures: int = 0
    reads: int = 0
    lost: int = 0
    rolled_back: int = 0
    verified: int = 0
    longest_gap_s: float = 0.0
    replaced: int = 0
    timed_out_runs: int = 0
    strikes: int = 0
    load: float = 0.0
    problems: list[str] = field(default_factory=list)

    @property
    def passed(self) -> bool:
        """Whether nothing is wrong."""
        return not self.problems


class Trial:
    """One seed.

    Args:
        lab: a lab with its stack deployed; its group may have any size.
        schedule: the faults to inject.
        write_pause_s: between two writes of a client.
        bad_habits: whether AWS is late, slow and sometimes fails.
    """

    def __init__(self, lab: Lab, schedule: Schedule, write_pause_s: float, *, bad_habits: bool) -> None:
        self._habits = SeedHabits(lab, schedule.seed, is_wanted=bad_habits)
        self._lab = lab
        self._write_pause_s = write_pause_s
        self._schedule = schedule
        self.result = Result(schedule.seed, schedule.size, schedule.settings, etcd_version(Path(lab.state.etcd)))
        self._backups = Backups(lab)
        self.history = History()
        self.roster: Roster | None = None
        self.log: list[str] = []
        self._commands: list[str] = []
        self._incident: IncidentTrial | None = None

    def run(self) -> Result:
        """Run the seed. Errors are reported in the result, not raised."""
        began = time.monotonic()
        try:
            with in_background(self._send_events_until):
                self._run()
        except Exception as error:  # noqa: BLE001  # a seed that could not be judged has failed, and the next one is run
            self.result.problems.append(f"{type(error).__name__}: {error}")
        finally:
            if self.roster is not None:
                self.roster.stop()
        result, history = self.result, self.history
        result.seconds = round(time.monotonic() - began, 1)
        result.writes, result.failures, result.reads = len(history.writes), history.failures, len(history.reads)
        result.timed_out_runs, result.load = checker.timed_out_runs(self.log), round(os.getloadavg()[0], 1)
        result.rolled_back, result.verified = result.writes - len(history.durable_writes()), self._backups.verified
        result.strikes = len(self._habits.strikes())
        result.longest_gap_s = round(history.longest_gap_s(), 2)
        if self.roster is not None:
            result.replaced = len(self.roster.all()) - max(self._schedule.size, self._schedule.desired)
        return result

    # -- inside -------------------------------------------------------------------------------------------------------

    def _run(self) -> None:
        schedule, lab = self._schedule, self._lab
        self._reset_lab()
        epoch_ms = int(time.time() * 1000)
        roster = self.roster = Roster(lab, lab.newest_transition(), "https" if schedule.uses_tls else "http")
        clients = Clients(roster.urls, lab.tls, writers=_WRITERS, pause_s=self._write_pause_s)
        self.history = clients.history
        operator = Operator(lab, roster, self.history, self._backups, schedule)
        self._commands = operator.transcript
        injector = Injector(lab, roster, operator)
        try:
            self._habits.enable(stuck_terminations=True)
            began = time.monotonic()
            at_once = [each for each in schedule.faults if schedule.from_formation and each.at_s == 0]
            for fault in at_once:
                injector.apply(fault, 0.0)
            self._set_capacity(schedule.size)
            if not schedule.from_formation:
                lab.wait_for(lambda: self._is_healthy(schedule.size), _FORM_S, "the cluster to form")
            with in_background(lambda ended: self._serve_until(ended, clients)), in_background(self._back_up_until):
                if not schedule.from_formation:
                    self._run_incident(roster, clients, operator, schedule.size)
                    self._prepare(operator)
                    began = time.monotonic()
                rest = [each for each in schedule.faults if each not in at_once]
                injector.run(rest, began=began, lasts_s=PHASE_S)
                injector.undo_all(keep_lost_links=True)
                self._habits.end_stuck_terminations()
                undone = time.monotonic()
                self._await_outcome(injector, operator, epoch_ms)
                recovered = time.monotonic()
                self.result.settled_s = round(recovered - undone, 1)
                self.result.problems += checker.too_few_requests(self.history, since=began, until=recovered)
                if schedule.from_formation:
                    self._run_incident(roster, clients, operator, schedule.desired)
                if not schedule.loses_majority:
                    self._wait_for_clients()
            self._habits.disable()
            self._check_data(clients, operator, injector.done, epoch_ms)
        finally:
            operator.abort()
            self._habits.disable()
            self.result.problems += operator.false_claims
            self.result.applied = [_as_json(each) for each in injector.done]
            injector.undo_all()
            with contextlib.suppress(Exception):  # only for the reader of a failed seed
                self.log = lab.function_log(since_ms=epoch_ms)

    def _await_outcome(self, injector: Injector, operator: Operator, epoch_ms: int) -> None:
        """Wait until the cluster has healed, or until the controller refuses changes after the loss of a majority."""
        if self._schedule.loses_majority:
            lost_at = next((applied.at for applied in injector.done if applied.fault.ranks), 0.0)
            self._watch_the_refusal(injector, lost_at, epoch_ms)
            return
        operator.finish()
        self._settle(self._schedule.desired)
        injector.undo_all()
        self._settle(self._schedule.desired)

    def _run_incident(self, roster: Roster, clients: Clients, operator: Operator, size: int) -> None:
        """Take the healthy cluster through the seed's partial failure, if it has one."""
        incident = self._schedule.incident
        if incident is None:
            return
        self.result.incident = str(incident)
        self._wait_for_clients()

        began = time.monotonic()
        self._incident = IncidentTrial(incident, self._lab, roster, clients, operator)
        with self._backups.seldom():
            self.result.problems += self._incident.run(settle=lambda: self._settle(size))
        self.result.incident_s = round(time.monotonic() - began, 1)

    def _check_data(self, clients: Clients, operator: Operator, applied: list[Applied], epoch_ms: int) -> None:
        """Compare the cluster and its backups with what the clients saw. The clients have stopped."""
        if self._schedule.loses_majority:
            self._restore_from_survivor(clients, operator)
            return

        if self._schedule.continuous_backup:
            self._backups.verify_new_snapshot(
                lambda: self._lab.etcdctl.run("put", "verified", "last"),
                had_corruption=self._schedule.has(Kind.CORRUPTED),
            )
        self._judge(clients, applied, epoch_ms)
        if self._schedule.seed % _RESTORE_EACH == 0:
            self._lose_everything(clients, operator)

    def _reset_lab(self) -> None:
        """Remove what the last seed has left, and configure the group for this one."""
        schedule, lab = self._schedule, self._lab
        self._remove_last_cluster()
        self._backups.delete_all()
        policy = {"RetentionTriggers": {"TerminateHookAbandon": "retain" if schedule.retains else "terminate"}}
        lab.autoscaling.update_auto_scaling_group(
            AutoScalingGroupName=lab.state.cluster, InstanceLifecyclePolicy=policy
        )
        lab.control.tell("/pace", health_check_s=_HEALTH_CHECK_S[schedule.seed % 2])

    def _remove_last_cluster(self) -> None:
        """Terminate the last seed's cluster and discard its data. It may have no quorum."""
        self._discard()
        self._set_capacity(0)
        self._lab.wait_for(lambda: not self._lab.instances(), _EMPTY_S, "the last seed's instances to be gone")

    def _discard(self) -> None:
        """Do what ``etcd-aws discard`` does. That lets the next cluster start empty, and does not apply to its data."""
        until = datetime.fromtimestamp(time.time(), UTC) + MAX_DISCARD
        self._lab.client("ssm").put_parameter(
            Name=Parameter.DISCARD.of(self._lab.state.cluster),
            Value=timed_request(until, "the next seed"),
            Type="String",
            Overwrite=True,
        )

    def _set_capacity(self, count: int) -> None:
        lab = self._lab
        lab.autoscaling.set_desired_capacity(AutoScalingGroupName=lab.state.cluster, DesiredCapacity=count)

    def _send_events_until(self, ended: threading.Event) -> None:
        """Run the controller and the backups every few seconds. Once a minute they would miss most faults."""
        for number in itertools.count():
            if ended.wait(_EVENT_EACH_S):
                return
            with contextlib.suppress(Exception):  # the next one comes soon
                self._lab.send_scheduled_event()
                if number % _EVENTS_FOR_A_BACKUP == 0:
                    self._lab.start_quick_backup()

    def _back_up_until(self, ended: threading.Event) -> None:
        if self._schedule.continuous_backup:
            self._backups.run_until(ended)

    def _prepare(self, operator: Operator) -> None:
        """Give the cluster a past: writes, and for some events a snapshot and a comparison of the members."""
        self._wait_for_clients()
        if self._schedule.has(Kind.CORRUPTED, *RESTORES):
            operator.prepare(compare=self._schedule.has(Kind.CORRUPTED))

    def _wait_for_clients(self) -> None:
        """Wait until the present cluster has served each writer and the reader. Each has a login of its own."""
        history, now = self.history, time.monotonic()

        def all_are_served() -> bool:
            writers = {write.key.rpartition("/")[0] for write in list(history.writes) if write.began > now}
            return len(writers) == _WRITERS and any(read.began > now for read in list(history.reads))

        self._deadline().wait_for(self._lab, all_are_served, "the cluster to serve each client")

    def _deadline(self) -> Deadline:
        if self.roster is None:
            raise LabError("the seed has not begun")
        return Deadline(self.roster, self._schedule.ahead_s)

    def _serve_until(self, ended: threading.Event, clients: Clients) -> None:
        """Start the clients when the first instance is in service: before that there is no cluster to write to."""
        while not ended.is_set():
            if self.roster is not None and self.roster.serves.wait(_POLL_S):
                with clients:
                    ended.wait()
                return

    def _is_healthy(self, count: int) -> bool:
        """Whether ``count`` instances are in service, and etcd and the record list exactly these as voters."""
        states = self._lab.instances()
        if list(states.values()) != ["InService"] * count:
            return False
        with contextlib.suppress(LabError):
            members = self._lab.etcdctl.members()
            names = {str(each.get("name", "")) for each in members if not each.get("isLearner")}
            recorded = {each["instance"] for each in (self._lab.record() or {}).get("members", [])}
            return len(members) == count and names == set(states) == recorded
        return False

    def _settle(self, count: int) -> None:
        """Wait until the cluster is healthy, no instance refresh runs, and the controller has nothing to do.

        Raises:
            LabError: it did not heal in time (INV-8).
        """
        lab = self._lab
        deadline = self._deadline()

        def steady() -> bool:
            time.sleep(_POLL_S)
            return self._is_healthy(count) and not lab.is_refreshing()

        while True:
            deadline.wait_for(lab, steady, f"{count} voters, all InService, recorded (INV-8)")
            since_ms = int(time.time() * 1000)
            lab.send_scheduled_event()
            with contextlib.suppress(LabError):
                lab.wait_for(lambda since=since_ms: self._says_settled(since), _SETTLED_RUN_S, "a settled run")  # type: ignore[misc]
                if steady():
                    return
            if deadline.overrun():
                reasons = checker.decisions(lab.function_log(since_ms=since_ms - 10_000))[-5:]
                raise LabError(f"the controller does not settle (INV-8), its last reasons were {reasons}")

    def _says_settled(self, since_ms: int) -> bool:
        time.sleep(_POLL_S)
        return any(
            '"message":"run"' in line and '"Settled"' in line for line in self._lab.function_log(since_ms=since_ms)
        )

    def _judge(self, clients: Clients, applied: list[Applied], epoch_ms: int) -> None:
        lab, desired, history = self._lab, self._schedule.desired, self.history
        etcdctl = lab.etcdctl
        kept = clients.kept()
        final = checker.FinalState(
            desired=desired,
            instances=lab.instances(),
            members=etcdctl.members(),
            record=lab.record(),
            hashes=etcdctl.hashes(),
            kept=kept,
            has_authentication=self._has_authentication(),
        )
        self.log = lab.function_log(since_ms=epoch_ms)
        self.result.lost = len(lost_writes(history.durable_writes(), kept, shown=None))
        done = [each.fault.kind for each in applied if not each.problem]
        self.result.problems += checker.judge(
            history,
            final,
            etcd_logs=self.etcd_logs(),
            function_log=self.log,
            stops=done.count(Kind.STOPPED),
            corrupted=Kind.CORRUPTED in done,
        )
        if self.roster is not None:
            self.result.problems += checker.timed_out_hooks(self.roster.journal)
            self.result.problems += checker.slow_members_replaced(self.roster.journal, map(_as_json, applied))

    def _lose_everything(self, clients: Clients, operator: Operator) -> None:
        """Take a snapshot, kill all hosts at once, and restore: everything must be there again, on every member."""
        lab, kept = self._lab, clients.kept()
        there = [write for write in self.history.writes if write.key in kept]
        lab.etcd_aws("backup")
        for instance_id in lab.instances():
            lab.kill(instance_id)
        with self._habits.enabled():
            operator.restore("latest")
        lost = lost_writes(there, clients.kept(), shown=None)
        self.result.lost += len(lost)
        self.result.problems += [f"after the restore: {each}" for each in lost]
        if len(set(lab.etcdctl.hashes().values())) != 1:
            self.result.problems.append(f"after the restore, members differ: {lab.etcdctl.hashes()}")
        if not self._has_authentication():
            self.result.problems.append("after the restore, authentication is disabled")

    def _has_authentication(self) -> bool:
        status = json.loads(self._lab.etcdctl.run("auth", "status", "--write-out=json"))
        return bool(status.get("enabled"))

    def _watch_the_refusal(self, injector: Injector, lost_at: float, epoch_ms: int) -> None:
        """The majority's disks are lost: the controller must change nothing, and the survivor stays."""
        lab, problems = self._lab, self.result.problems
        lost = {target for each in injector.done if each.fault.ranks for target in each.targets}
        if not lost:
            raise LabError(f"the majority could not be destroyed: {injector.done[-1].problem}")
        survivors = {each for each in self.roster.in_service() if each not in lost} if self.roster else set()
        before = lab.record()
        with contextlib.suppress(LabError):  # judged below; after a killed run its message is hidden for a while
            self._deadline().wait_for(lab, lambda: self._refuses(epoch_ms), "a refusal")
        time.sleep(_REFUSES_S)
        self.log = lab.function_log(since_ms=epoch_ms)
        after = lab.record()
        said = checker.decisions(self.log)
        if said[-1:] != _REFUSAL:
            problems.append(f"the controller did not refuse: {said[-5:]}")
        if (before or {}).get("members") != (after or {}).get("members") or (after or {}).get("state") != "existing":
            problems.append(f"the record changed: {before} to {after}")
        states = lab.instances()
        if not survivors or any(states.get(each) != "InService" for each in survivors):
            problems.append(f"the survivors {survivors} are not all in service: {states}")
        problems += checker.released_without_quorum(self.roster.journal if self.roster else [], lost_at)
        problems += checker.unexpected_errors(self.log)
        problems += foreign_clusters(each.cluster_id for each in self.history.seen)
        problems += checker.two_leaders(self.etcd_logs())

    def _restore_from_survivor(self, clients: Clients, operator: Operator) -> None:
        """Restore as the runbook says. What a survivor has stored must be recovered, although no backup has it."""
        survivors = self.roster.in_service() if self.roster else []
        members = (self._lab.record() or {})["members"]
        member_ids = {int(member["id"], 16) for member in members if member["instance"] in survivors}
        stored = checker.stored_by(member_ids, self.history.writes)
        if not stored:
            raise LabError(f"the survivors {survivors} have acknowledged no write")

        if self._schedule.seed % 2 == 0:  # otherwise only chance would decide whether a backup exists yet
            self._backups.delete_all()
        with self._habits.enabled():
            operator.restore("latest")
        lost = lost_writes(stored, clients.kept(), shown=None)
        self.result.lost += len(lost)
        self.result.problems += some(f"after the restore from a survivor: {each}" for each in lost)

    def _refuses(self, since_ms: int) -> bool:
        time.sleep(_POLL_S)
        return checker.decisions(self._lab.function_log(since_ms=since_ms))[-1:] == _REFUSAL

    def etcd_logs(self) -> list[str]:
        """What the etcds of this seed logged."""
        paths = [self._lab.folder(each) / "etcd.log" for each in (self.roster.all() if self.roster else [])]
        return [path.read_text(encoding="utf-8", errors="replace") for path in paths if path.exists()]

    def evidence(self) -> dict[str, str]:
        """The files to keep of a failed seed, by name. The lab's own logs are kept too."""
        seen = self.history
        history: list[Restore | Write | Read | Seen] = [*seen.restores, *seen.writes, *seen.reads, *seen.seen]
        journal = self.roster.journal if self.roster else []
        return {
            "schedule.txt": str(self._schedule),
            "result.json": json.dumps(asdict(self.result), indent=1),
            "function.log": "\n".join(self.log),
            "incident.log": self._incident.log() if self._incident else "",
            "habits.log": self._habits.log(),
            "commands.log": "\n".join(self._commands),
            "journal.jsonl": "\n".join(map(json.dumps, journal)),
            "history.jsonl": "\n".join(json.dumps({type(each).__name__: asdict(each)}) for each in history),
        }


def _as_json(applied: Applied) -> dict[str, Any]:
    return {
        "kind": applied.fault.kind.value,
        "fault": str(applied.fault),
        "at": round(applied.at, 2),
        "targets": applied.targets,
        "problem": applied.problem,
    }
