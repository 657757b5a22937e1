"""Runs seeds in one lab. A new lab is started after a failure, for other settings, and before the journal gets long."""

import contextlib
import fcntl
import itertools
import json
import os
import shutil
from typing import TYPE_CHECKING, Any, Final, Self
from unittest.mock import patch

from lab import Lab
from lab.paths import CACHE
from lab.settings import PRODUCTION
from lab.torture.backups import disable_continuous_schedules
from lab.torture.incidents import Failure
from lab.torture.partial.inject import OPEN_FILES
from lab.torture.schedule import GRACE_S, Schedule
from lab.torture.trial import WRITE_PAUSE_S, Result, Trial

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping
    from pathlib import Path

FOLDER: Final = CACHE / "torture"
SETTINGS: Final = {
    **PRODUCTION,
    # The faults of a seed last for seconds, so the controller must not wait for minutes.
    "etcd:gather_window_s": "5",
    "etcd:formation_timeout_s": "40",
    "etcd:join_timeout_s": "90",  # on a busy machine, the controller can need a minute to promote a healthy learner
    "etcd:launch_hook_timeout_s": "300",
    "etcd:replacement_wait_s": "40",
    "etcd:unresponsive_grace_s": str(GRACE_S),
    "etcd:function_timeout_s": "15",
    "etcd:etcd_flags": "--compact-hash-check-time=1s",  # etcd finds a corrupt member within the seed
}
WITHOUT_TLS: Final = {
    **SETTINGS,
    "etcd:etcd_client_scheme": "http",
    "etcd:etcd_peer_scheme": "http",
    # Authentication stays enabled. Without a certificate, each client needs a password.
    "etcd:clients": json.dumps([{**client, "password": True} for client in json.loads(PRODUCTION["etcd:clients"])]),
}
"""For the seeds that change the signer's clock (:attr:`Schedule.uses_tls`)."""
_LOWEST_BCRYPT_COST: Final = 4
"""With etcd's default, the logins of a controller that runs every few seconds take half a processor."""
_DEFAULT_BCRYPT_COST: Final = 10
_MOST_SEEDS: Final = 15
_MOST_INSTANCES: Final = 20
_KEPT_OF_AN_INSTANCE: Final = ("agent.log", "etcd.log", "etc/sysconfig/etcd-peers")
_KEPT_OF_A_LAB: Final = ("local-aws.log", "hosts.log")


@contextlib.contextmanager
def own_folder() -> Iterator[Path]:
    """A folder for a lab that no other runner uses until this ends."""
    FOLDER.mkdir(parents=True, exist_ok=True)
    for number in itertools.count():
        with (FOLDER / f"lab-{number}.lock").open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                continue
            yield FOLDER / f"lab-{number}"
            return


class Ground:
    """Runs seeds, one after the other.

    Args:
        folder: keeps the lab; no two grounds share one.
        keep_all: keep the logs of each seed below ``kept``, not only those of failed ones below ``failed``.
        bad_habits: whether AWS is late, slow and sometimes fails.
    """

    def __init__(self, folder: Path, *, keep_all: bool = False, bad_habits: bool = True) -> None:
        self._bad_habits = bad_habits
        self._folder = folder
        self._keep_all = keep_all
        self._lab: Lab | None = None
        self._settings = SETTINGS
        self._bcrypt_cost = _LOWEST_BCRYPT_COST
        self._seeds_run = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._down()

    def run_seed(self, seed: int) -> Result:
        """Run a seed's schedule."""
        return self.run(Schedule.of(seed))

    def run(self, schedule: Schedule, write_pause_s: float = WRITE_PAUSE_S) -> Result:
        """Run one schedule, with clients that pause so long between two writes.

        Raises:
            LabError: no lab could be started.
        """
        settings = SETTINGS if schedule.uses_tls else WITHOUT_TLS
        has_login_storm = schedule.incident is not None and schedule.incident.failure is Failure.LOGIN_STORM
        bcrypt_cost = _DEFAULT_BCRYPT_COST if has_login_storm else _LOWEST_BCRYPT_COST
        is_suitable = settings == self._settings and bcrypt_cost == self._bcrypt_cost
        if self._lab is None or not is_suitable or self._seeds_run >= _MOST_SEEDS:
            self._down()
            self._settings = settings
            self._bcrypt_cost = bcrypt_cost
            self._lab = self._up()
        self._seeds_run += 1
        trial = Trial(self._lab, schedule, write_pause_s, bad_habits=self._bad_habits)
        result = trial.run()
        if not result.passed or self._keep_all:
            instances = trial.roster.all() if trial.roster else []
            keep_logs(self._folder, str(schedule.seed), trial.evidence(), instances, has_passed=result.passed)
        if not result.passed:
            self._down()
        return result

    def refused(self) -> list[dict[str, Any]]:
        """The AWS calls that IAM has denied in the current lab."""
        calls = self._lab.control.permissions() if self._lab else []
        return [call for call in calls if not call["allowed"]]

    # -- inside -------------------------------------------------------------------------------------------------------

    def _up(self) -> Lab:
        shutil.rmtree(self._folder, ignore_errors=True)
        self._folder.mkdir(parents=True)
        self._seeds_run = 0
        lab = Lab(self._folder, links=True, small_disks=True, clock_steps=True)
        with patch.dict(os.environ, ETCD_BCRYPT_COST=str(self._bcrypt_cost), GOMAXPROCS="1"):
            lab.start()
        try:
            lab.limit_open_files(OPEN_FILES)
            lab.deploy(self._settings)
            lab.autoscaling.update_auto_scaling_group(
                AutoScalingGroupName=lab.state.cluster, MinSize=0, MaxSize=_MOST_INSTANCES, HealthCheckGracePeriod=0
            )
            disable_continuous_schedules(lab)
            # A run starts nothing new after 10 s. But on a busy machine, a cold start can take much longer.
            lab.configure_controller(etcd_read_timeout_s=1, timeout_s=60, shutdown_margin_s=50)
        except BaseException:
            lab.down()
            raise
        return lab

    def _down(self) -> None:
        if self._lab is not None:
            self._lab.down()
        self._lab = None


def keep_logs(lab: Path, name: str, files: Mapping[str, str], instances: Iterable[str], *, has_passed: bool) -> None:
    """Store a seed's files, and the logs of the lab and of these instances, in a folder that outlives the lab."""
    kept = FOLDER / ("kept" if has_passed else "failed") / name
    shutil.rmtree(kept, ignore_errors=True)
    kept.mkdir(parents=True)
    for file, text in files.items():
        (kept / file).write_text(text, encoding="utf-8")
    for file in _KEPT_OF_A_LAB:
        _copy(lab / file, kept / file)
    for instance_id in instances:
        for file in _KEPT_OF_AN_INSTANCE:
            _copy(lab / "instances" / instance_id / file, kept / instance_id / file.rpartition("/")[2])


def _copy(source: Path, target: Path) -> None:
    if source.exists():
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(source, target)
