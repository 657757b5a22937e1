"""Runs seeds of commands against one cluster. Only a failed seed gets a new lab."""

import os
import shutil
from typing import TYPE_CHECKING, Final, Self

from lab import Lab
from lab.torture.commands.incidents import Stack
from lab.torture.commands.plan import SIZE, Plan
from lab.torture.commands.trial import CommandTrial
from lab.torture.ground import SETTINGS, keep_logs

if TYPE_CHECKING:
    from pathlib import Path

    from lab.torture.trial import Result

_FORMATION_TIMEOUT_S: Final = 240.0
_SETTINGS: Final = {
    **SETTINGS,
    # No run of the controller is killed here, and a shorter one would have no time to repeat a failed call.
    "etcd:function_timeout_s": "30",
}
_CHEAP_ETCD: Final = {"ETCD_UNSAFE_NO_FSYNC": "true", "ETCD_BCRYPT_COST": "4", "GOMAXPROCS": "1"}
"""As in the tests. A seed starts a dozen etcds, and none of them ever restarts on its own disk."""


class CommandGround:
    """Runs seeds, one after the other.

    Args:
        folder: keeps the lab; no two grounds share one.
        keep_all: keep the logs of seeds that passed, too.
        bad_habits: whether AWS is late, slow and sometimes fails.
    """

    def __init__(self, folder: Path, *, keep_all: bool = False, bad_habits: bool = True) -> None:
        self._bad_habits = bad_habits
        self._folder = folder
        self._keep_all = keep_all
        self._stack: Stack | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._down()

    def run_seed(self, seed: int) -> Result:
        """Run a seed's plan."""
        return self.run(Plan.of(seed))

    def run(self, plan: Plan) -> Result:
        """Run one plan.

        Raises:
            LabError: no lab could be started.
        """
        self._stack = self._stack or Stack(self._up(), _SETTINGS)
        trial = CommandTrial(self._stack, plan, bad_habits=self._bad_habits)
        result = trial.run()

        if not result.passed or self._keep_all:
            name = f"commands-{plan.seed}"
            keep_logs(self._folder, name, trial.evidence(), trial.instances(), has_passed=result.passed)
        if not result.passed:
            self._down()
        return result

    def _up(self) -> Lab:
        shutil.rmtree(self._folder, ignore_errors=True)
        os.environ.update(_CHEAP_ETCD)
        lab = Lab(self._folder, links=True)
        lab.start()
        try:
            lab.deploy(_SETTINGS)
            lab.wait_in_service(SIZE, _FORMATION_TIMEOUT_S)
        except BaseException:
            lab.down()
            raise
        return lab

    def _down(self) -> None:
        if self._stack is not None:
            self._stack.lab.down()
        self._stack = None
