"""Faults for a running lab."""

import json
import os
import re
import resource
import shutil
import signal
import time
import uuid
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from etcd_aws_cluster.api.names import backup_name
from lab import clock, processes
from lab.control import ControlError
from lab.local_aws.habits.model import Habit
from lab.observed import Observed
from lab.paths import CUT_OFF, UNIT_OVERRIDE, LabError
from lab.slow_disks import slow_syncs

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping
    from contextlib import AbstractContextManager


_EVENT_EACH_S: Final = 5.0
USUAL_HABITS: Final = frozenset(Habit) - {Habit.STUCK_TERMINATIONS}
"""A start waits for every instance that stays ``shutting-down``, so whoever enables that habit has to end it too."""


class FaultInjection(Observed):
    """A lab whose hosts, disks, links, clocks and controller can fail."""

    # -- AWS ----------------------------------------------------------------------------------------------------------

    def enable_bad_habits(
        self, seed: int, habits: Iterable[Habit] = USUAL_HABITS, *, max_failures_in_a_row: int = 1
    ) -> None:
        """Let AWS be late, slow and sometimes fail, for the functions, the hosts and ``etcd-aws``.

        Args:
            seed: decides which calls, instances and functions are struck.
            habits: exactly these are enabled.
            max_failures_in_a_row: of one caller's calls of one action. With 1, a caller that retries once succeeds.
        """
        self._tell("/habits", seed=seed, habits=sorted(habits), max_failures_in_a_row=max_failures_in_a_row)

    def disable_bad_habits(self) -> None:
        """Let AWS be prompt and reliable again. Instances that were stuck terminate."""
        self._tell("/habits")

    # -- hosts --------------------------------------------------------------------------------------------------------

    def kill(self, instance_id: str, *, ec2: str = "terminated") -> None:
        """Cut a host's power: its processes get SIGKILL.

        Args:
            instance_id: the instance.
            ec2: what EC2 says then: ``terminated``, ``impaired`` (failed status checks) or ``running`` (nothing).
        """
        self.control.tell(f"/instances/{instance_id}/power-off", ec2=ec2)

    def signal_etcd(self, instance_id: str, number: signal.Signals = signal.SIGKILL) -> None:
        """Send a signal to an instance's etcd alone: SIGKILL lets its unit start it again, SIGSTOP freezes it.

        Raises:
            LabError: no etcd runs there.
        """
        os.kill(self.etcd_pid(instance_id), number)

    def etcd_pid(self, instance_id: str) -> int:
        """Return the process ID of an instance's etcd.

        Raises:
            LabError: no etcd runs there.
        """
        path = self.folder(instance_id) / "etcd.pid"
        pid, _, born = path.read_text(encoding="ascii").partition(" ") if path.exists() else ("0", "", "")
        started = processes.Started(int(pid), born)
        if not born or not started.is_alive:
            raise LabError(f"no etcd runs on {instance_id}")
        return started.pid

    def override_unit(self, instance_id: str, variables: Mapping[str, str]) -> None:
        """Give an instance's etcd these variables from its next start on, in place of those of an earlier call."""
        lines = "".join(f"{name}={value}\n" for name, value in variables.items())
        (self.folder(instance_id) / UNIT_OVERRIDE).write_text(lines, encoding="utf-8")

    def stop_etcd_at_checks(self, instance_id: str, *, seconds: float, count: int) -> None:
        """Stop an instance's etcd whenever the controller reads the members, and let it serve in between.

        Args:
            instance_id: the instance.
            seconds: how long it stops each time.
            count: how many times.

        Raises:
            LabError: no etcd runs there.
        """
        fault = {"action": "ec2:DescribeInstances", "code": "", "count": count, "delay_s": seconds}
        self._tell("/faults", **fault, stops=self.etcd_pid(instance_id))

    def cut_links(self, pairs: Iterable[tuple[str, str]]) -> None:
        """Block the traffic between exactly these pairs of members, in one direction, and unblock all others.

        Args:
            pairs: instance ids, from and to; empty heals all.

        Raises:
            LabError: the lab was started without ``links=True``.
        """
        self._tell("/cut-links", links=sorted(pairs))

    def reject_links(self, pairs: Iterable[tuple[str, str]]) -> None:
        """Reset the open and the future connections of exactly these pairs of members, and accept all others.

        Args:
            pairs: instance ids, of the member that connects and of the member that it connects to; empty heals all.

        Raises:
            LabError: the lab was started without ``links=True``.
        """
        self._tell("/reject-links", links=sorted(pairs))

    def cut_off_functions(self, instance_ids: Iterable[str]) -> None:
        """Let the functions' new connections to exactly these instances time out. Peers and clients still connect."""
        addresses = {host["instance_id"]: host["address"] for host in self.hosts()}
        folder = self.directory / CUT_OFF
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
        for instance_id in instance_ids:
            (folder / addresses[instance_id]).touch()

    def limit_open_files(self, count: int) -> None:
        """Limit the open files of each etcd that starts later. etcd derives its limit of connections from that."""
        resource.prlimit(self.state.processes["hosts"].pid, resource.RLIMIT_NOFILE, (count, count))

    def slow_disk(self, instance_id: str, sync_s: float) -> AbstractContextManager[None]:
        """Delay each sync of an instance's etcd inside the ``with`` block, until that etcd restarts.

        Raises:
            LabError: no etcd runs there, or strace cannot trace it.
        """
        return slow_syncs(self.etcd_pid(instance_id), sync_s, self.folder(instance_id) / "strace.log")

    @property
    def can_fill_disks(self) -> bool:
        """Whether hosts have disks of their own: ``small_disks=True``, and this process may mount."""
        return self.state.small_disks

    def fill_disk(self, instance_id: str) -> None:
        """Leave no free block on the disk that has the instance's data directory.

        Raises:
            LabError: it cannot be done here (see :attr:`can_fill_disks`), or the host has not booted.
        """
        self._tell(f"/instances/{instance_id}/fill-disk")

    def free_disk(self, instance_id: str) -> None:
        """Give the disk its free blocks back.

        Raises:
            LabError: as :meth:`fill_disk`.
        """
        self._tell(f"/instances/{instance_id}/free-disk")

    def change_byte(self, instance_id: str, value: bytes) -> None:
        """Change the first byte of a value in a member's database file. Its etcd serves the changed value afterwards.

        Raises:
            LabError: no etcd runs there, or the file does not contain the value yet.
        """
        # With small_disks=True, the disk is mounted only in the mount namespace of the hosts.
        folder = Path(f"/proc/{self.etcd_pid(instance_id)}/root{self.folder(instance_id)}")
        for database in folder.glob("var/**/member/snap/db"):
            with database.open("r+b", buffering=0) as file:
                places = [found.start() for found in re.finditer(re.escape(value), file.read())]
                for place in places:  # free pages have old copies
                    os.pwrite(file.fileno(), bytes([value[0] ^ 1]), place)
            if places:
                return
        raise LabError(f"the database file of {instance_id} does not contain {value!r}")

    def refuse_launches(self, zones: Iterable[str]) -> None:
        """Let EC2 refuse launches in exactly these availability zones. Auto Scaling then launches in the others."""
        self._tell("/zones", refused=sorted(zones))

    def age_group(self, seconds: float) -> None:
        """Let Auto Scaling report that the cluster's group was created this much earlier."""
        self._tell(f"/groups/{self.state.cluster}/age", seconds=seconds)

    def boot_never(self, count: int = 1) -> None:
        """Let the next instances that are launched run without their host ever starting agent or etcd."""
        self._tell("/boot/never", count=count)

    def boot_foreign(self, count: int = 1) -> None:
        """Let the next instances that are launched form a cluster of their own, as an image with an etcd may do."""
        self._tell("/boot/foreign", count=count)

    # -- the controller -----------------------------------------------------------------------------------------------

    def send_scheduled_event(self) -> None:
        """Send a scheduled event to the controller's queue, as EventBridge does each minute; does not wait."""
        self.sqs.send_message(
            QueueUrl=self.queue_url(),
            MessageBody="now",
            MessageGroupId=self.state.cluster,
            MessageDeduplicationId=str(uuid.uuid4()),
        )

    def hold_backup_schedules(self) -> None:
        """Let no schedule invoke a backup function. Call this before the deployment, so that no run is in progress."""
        self._tell("/rules/hold", name="-Backups")

    def start_quick_backup(self) -> None:
        """Send the backup function the event that it gets each minute; does not wait."""
        event = json.dumps({"every_min": 1, "has_nat": False})
        self.client("lambda").invoke(
            FunctionName=backup_name(self.state.cluster), InvocationType="Event", Payload=event
        )

    def run_now(self, timeout_s: float) -> dict[str, Any]:
        """Have the controller run now, and return the end of that run as it was logged.

        On a busy machine MiniStack only reads a run's last lines together with those of the next run, so more events
        are sent from time to time.

        Raises:
            LabError: no run ended within the time.
        """
        since_ms, next_at = int(time.time() * 1000), 0.0

        def ended() -> dict[str, Any]:
            nonlocal next_at
            if time.monotonic() >= next_at:
                self.send_scheduled_event()
                next_at = time.monotonic() + _EVENT_EACH_S
            return self.run_since(since_ms)

        return self.wait_for(ended, timeout_s, "a run of the controller")

    def kill_function(self, *, after_calls: int = 0, after_effect: bool = False) -> bool:
        """SIGKILL the process of the controller's function: its invocation fails, its message comes back later.

        Args:
            after_calls: not now, but at its n-th call to AWS from now; the journal then has ``kind`` ``function``.
            after_effect: whether that call takes effect first.

        Returns:
            Whether this has interrupted an invocation.
        """
        return bool(self._tell("/function/kill", after_calls=after_calls, after_effect=after_effect)["busy"])

    @property
    def can_step_clock(self) -> bool:
        """Whether the clock can be moved: ``clock_steps=True``, and this machine can do it."""
        return self.state.clock_steps

    def step_clock(self, seconds: float) -> None:
        """Let the wall clock of the controller's function and of the hosts' agents jump; seen within a second.

        Args:
            seconds: the offset to this machine's clock; 0 resets it.

        Raises:
            LabError: it cannot be done here (see :attr:`can_step_clock`).
        """
        if not self.can_step_clock:
            raise LabError("clocks cannot be stepped: start the lab with clock_steps=True, on x86-64 with glibc")
        clock.set_offset(self.directory, seconds)

    # -- private ------------------------------------------------------------------------------------------------------

    def _tell(self, path: str, **body: object) -> dict[str, Any]:
        try:
            return self.control.tell(path, **body)
        except ControlError as error:
            raise LabError(str(error)) from error
