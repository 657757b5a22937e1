"""Runs steps, and collects their results in one report."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence

Step = Callable[[], Iterator[str] | None]
"""A step yields its findings, and raises an exception if it fails. Its docstring is its title in the report."""

_OUTCOME_WIDTH = 21


class NotTriedError(Exception):
    """This computer or this account lacks something that a step needs. The step does not count as failed."""


class StepReport:
    """The outcome of each step.

    Attributes:
        is_interrupted: Whether the user has pressed Ctrl-C.
    """

    def __init__(self) -> None:
        self.lines: list[str] = []
        self.has_passed = True
        self.is_interrupted = False

    def run(self, step: Step) -> bool:
        """Run a step, and record its duration and its findings. Return False if it failed."""
        print(f"\n== {step.__doc__}", flush=True)
        began_at = time.monotonic()
        findings = []
        try:
            for finding in step() or ():
                print(finding, flush=True)
                findings.append(finding)
        except NotTriedError as reason:
            print(f"NOT TRIED: {reason}", flush=True)
            self._record("NOT TRIED", step, [str(reason)])
            return True
        except (Exception, KeyboardInterrupt) as error:  # noqa: BLE001 - whatever happens, the stack must be deleted
            failure = f"{type(error).__name__}: {error}"
            print(failure, flush=True)
            self._record(f"FAILED {_duration_since(began_at)}", step, [*findings, failure])
            self.has_passed = False
            if isinstance(error, KeyboardInterrupt):
                self.is_interrupted = True
            return False

        self._record(f"passed {_duration_since(began_at)}", step, findings)
        return True

    def skip(self, step: Step) -> None:
        """Record that a step could not run."""
        self._record("skipped", step)

    def _record(self, outcome: str, step: Step, findings: Sequence[str] = ()) -> None:
        self.lines.append(f"{outcome:{_OUTCOME_WIDTH}}{step.__doc__}")
        for finding in findings:
            self.lines.append(" " * _OUTCOME_WIDTH + finding)


def _duration_since(began_at: float) -> str:
    minutes, seconds = divmod(round(time.monotonic() - began_at), 60)
    return f"{minutes:3} min {seconds:2} s"
