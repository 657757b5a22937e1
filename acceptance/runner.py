"""Runs steps so that the saved files explain every ending."""

import time
import traceback
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import boto3.session

from acceptance.diagnostics import StepDiagnostics
from acceptance.evidence import Evidence
from acceptance.interruptions import Interruptions
from acceptance.leftovers import Leftovers
from acceptance.masking import MASKING_NOTICE
from acceptance.output import copy_output_to
from acceptance.report import NotTriedError, Step, StepReport
from acceptance.run_folder import RunFolder


class StepRunner:
    """Runs the steps of one run, within :meth:`running`.

    Attributes:
        has_passed: Whether no step has failed or was skipped so far.
    """

    def __init__(self, session: boto3.session.Session, folder: RunFolder, heading: Sequence[str]) -> None:
        self.has_passed = True
        self._folder = folder
        self._heading = heading
        self._report = StepReport(folder, heading)
        self._evidence = Evidence(session)
        self._leftovers = Leftovers(session)
        self._interruptions = Interruptions()
        self._step_count = 0
        self._has_clean_up_failed = False
        self._is_clean_up_abandoned = False

    @property
    def is_interrupted(self) -> bool:
        """Whether the user has ended the run."""
        return self._interruptions.reason is not None

    @contextmanager
    def running(self) -> Iterator[None]:
        """Handle signals and keep the log. In the end, print the report with what is left."""
        with self._interruptions.handling_signals(), copy_output_to(self._folder.log):
            print(*self._heading, f"Files:     {self._folder.path}", sep="\n")
            yield

            conclusion = self._leftovers.conclusion(has_clean_up_failed=self._has_clean_up_failed)
            if self.is_interrupted:
                conclusion.insert(0, f"The run was interrupted by {self._interruptions.reason}.")
            report = self._report.conclude([*conclusion, "", f"About the saved files: {MASKING_NOTICE}"])
            print(f"\n{report}The files are in {self._folder.path}")

    def run(self, step: Step, *, can_run: bool = True) -> bool:
        """Run a step, unless the run is interrupted. Return False if the step failed or was skipped."""
        if self.is_interrupted or not can_run:
            self._skip(step)
            return False
        return self._run(step, is_clean_up=False)

    def clean_up(self, step: Step) -> None:
        """Run a step that deletes resources, even after an interruption."""
        if self._is_clean_up_abandoned:
            self._skip(step)
            return

        print("\nCleaning up. If you press Ctrl-C now, what is left keeps costing money.")
        if not self._run(step, is_clean_up=True):
            self._has_clean_up_failed = True

    def _skip(self, step: Step) -> None:
        self._report.record("skipped", step)
        self.has_passed = False

    def _run(self, step: Step, *, is_clean_up: bool) -> bool:
        self._report.begin(step)
        print(f"\n== {step.__doc__}")
        self._leftovers.observe()  # the credentials may expire during the step

        self._step_count += 1
        file_name = f"diagnostics-{self._step_count:02}-{step.__name__}.txt"
        diagnostics = StepDiagnostics(self._evidence, self._leftovers, self._folder, file_name)

        began_at = time.monotonic()
        findings = []
        try:
            with diagnostics.watching(), self._interruptions.allowed(is_clean_up=is_clean_up):
                for finding in step() or ():
                    findings.append(finding)
                    print(finding)
        except NotTriedError as reason:
            print(f"NOT TRIED: {reason}")
            self._report.record("NOT TRIED", step, [str(reason)])
        except (Exception, KeyboardInterrupt) as error:  # noqa: BLE001 - whatever happens, the stack must be deleted
            self.has_passed = False
            self._is_clean_up_abandoned = is_clean_up and isinstance(error, KeyboardInterrupt)
            failure = self._describe(error)
            self._report.record(f"FAILED {_duration_since(began_at)}", step, [*findings, failure, f"see {file_name}"])

            print(f"{failure}\nSaving {file_name}, which can take a minute.")
            diagnostics.save_failure(traceback.format_exc())
            return False
        else:
            self._report.record(f"passed {_duration_since(began_at)}", step, findings)

        self._folder.remove(file_name)
        return True

    def _describe(self, error: BaseException) -> str:
        if isinstance(error, KeyboardInterrupt):
            return f"interrupted by {self._interruptions.reason}"
        return f"{type(error).__name__}: {error}"


def _duration_since(began_at: float) -> str:
    minutes, seconds = divmod(round(time.monotonic() - began_at), 60)
    return f"{minutes:3} min {seconds:2} s"
