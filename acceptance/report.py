"""Runs steps, and collects what they have found in one report."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator

Step = Callable[[], Iterator[str] | None]
"""Its docstring is its title. It yields what it has found, and raises an exception if it fails."""


class NotTriedError(Exception):
    """This computer or this account lacks what a step needs. The step has not failed."""


class Report:
    """The outcome of each step.

    Attributes:
        is_interrupted: Whether the user has pressed Ctrl-C.
    """

    def __init__(self) -> None:
        self.lines: list[str] = []
        self.has_passed = True
        self.is_interrupted = False

    def run(self, step: Step) -> bool:
        """Run a step, and note its time and what it has found. Return False if it has failed."""
        began = time.monotonic()
        facts = []
        passed = False
        print(f"\n== {step.__doc__}", flush=True)
        try:
            for fact in step() or ():
                print(fact, flush=True)
                facts.append(fact)
            passed = True
        except NotTriedError as reason:
            print(f"NOT TRIED: {reason}", flush=True)
            self.lines += [f"{'NOT TRIED':21}{step.__doc__}", f"{'':21}{reason}"]
            return True
        except (Exception, KeyboardInterrupt) as error:  # noqa: BLE001 - whatever happens, the stack must be deleted
            facts.append(f"{type(error).__name__}: {error}")
            print(facts[-1], flush=True)
            self.is_interrupted |= isinstance(error, KeyboardInterrupt)
        minutes, seconds = divmod(round(time.monotonic() - began), 60)
        self.lines.append(f"{'passed' if passed else 'FAILED'} {minutes:3} min {seconds:2} s  {step.__doc__}")
        self.lines.extend(f"{'':21}{fact}" for fact in facts)
        self.has_passed &= passed
        return passed

    def skip(self, step: Step) -> None:
        """Note that a step could not run."""
        self.lines.append(f"{'skipped':21}{step.__doc__}")
