"""Runs seeds on several labs side by side, each in a process of its own."""

import multiprocessing
import queue
import time
import traceback
from typing import TYPE_CHECKING, Any, Final

from lab import processes
from lab.torture.ground import keep_logs, own_folder
from lab.torture.trial import Result

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from multiprocessing.process import BaseProcess
    from pathlib import Path

    from lab.torture.commands.ground import CommandGround
    from lab.torture.ground import Ground

    MakeGround = Callable[[Path], Ground | CommandGround]

_LONGEST_S: Final = 1800.0  # a worker that needs longer for one seed is stuck, and is replaced
_POLL_S: Final = 1.0
_END_S: Final = 30.0


def run(seeds: Sequence[int], labs: int, make_ground: MakeGround) -> Iterator[Result]:
    """Run the seeds, and yield each result as soon as it is there.

    Args:
        seeds: the seeds to run.
        labs: how many labs run at once.
        make_ground: returns what runs the seeds in a folder.
    """
    context = multiprocessing.get_context("spawn")
    results = context.Queue()
    waiting = list(reversed(seeds))
    workers = {number: _Worker(context, number, results, make_ground) for number in range(min(labs, len(seeds)))}
    try:
        for worker in workers.values():
            worker.start_next(waiting)
        left = len(seeds)
        while left:
            try:
                number, result = results.get(timeout=_POLL_S)
            except queue.Empty:
                number, result = next(((n, w.abort()) for n, w in workers.items() if w.is_stuck()), (-1, None))
            if result is None:
                continue
            left -= 1
            if not workers[number].process.is_alive():
                workers[number] = _Worker(context, number, results, make_ground)
            workers[number].start_next(waiting)
            yield result
    finally:
        for worker in workers.values():
            worker.end()


class _Worker:
    """A process with a lab."""

    def __init__(self, context: Any, number: int, results: Any, make_ground: MakeGround) -> None:  # noqa: ANN401  # of multiprocessing
        self._seeds = context.Queue()
        self._seed: int | None = None
        self._since = 0.0
        self.process: BaseProcess = context.Process(
            target=_work, args=(number, self._seeds, results, make_ground), daemon=True
        )
        self.process.start()

    def start_next(self, waiting: list[int]) -> None:
        self._seed, self._since = (waiting.pop() if waiting else None), time.monotonic()
        self._seeds.put(self._seed)

    def is_stuck(self) -> bool:
        if self._seed is None:
            return False
        return not self.process.is_alive() or time.monotonic() - self._since > _LONGEST_S

    def abort(self) -> Result:
        """Kill the process and its lab, and return a failed result for its seed."""
        seed = self._seed or 0
        ended = f"ended with {self.process.exitcode}" if not self.process.is_alive() else f"hung for {_LONGEST_S:g} s"
        self.process.kill()
        self.process.join()
        return _not_run(seed, f"the process of this lab {ended}")

    def end(self) -> None:
        if self.process.is_alive():
            self._seeds.put(None)
            self.process.join(_END_S)
        self.process.kill()
        self.process.join()


def _not_run(seed: int, reason: str) -> Result:
    return Result(seed, size=0, settings="no lab", problems=[f"runner: {reason}"])


def _work(number: int, seeds: Any, results: Any, make_ground: MakeGround) -> None:  # noqa: ANN401  # queues
    processes.dies_with_parent()
    with own_folder() as folder, make_ground(folder) as ground:
        while (seed := seeds.get()) is not None:
            try:
                result = ground.run_seed(seed)
            except Exception as error:  # noqa: BLE001  # the next seed gets a new lab
                result = _not_run(seed, f"{type(error).__name__}: {error}")
                _keep_logs_after_exception(folder, seed)
            results.put((number, result))


def _keep_logs_after_exception(folder: Path, seed: int) -> None:
    """Keep the traceback and the lab's logs, which the next lab in this folder would delete."""
    instances = [path.name for path in folder.glob("instances/*")]
    keep_logs(folder, f"aborted-{seed}", {"traceback.txt": traceback.format_exc()}, instances, has_passed=False)
