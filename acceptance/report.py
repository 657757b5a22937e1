"""The report of a run, which is saved whenever it changes."""

import platform
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence

from acceptance.clean_up import is_profile_masked
from acceptance.run_folder import REPORT, RunFolder
from acceptance.workspace import ROOT
from etcd_aws_cluster.api.version import VERSION

Step = Callable[[], Iterator[str] | None]
"""A step yields its findings, and raises an exception if it fails. Its docstring is its title in the report."""

_OUTCOME_WIDTH = 21


class NotTriedError(Exception):
    """This computer or this account lacks something that a step needs. The step does not count as failed."""


class StepReport:
    """A heading, the outcome of each step, and a conclusion."""

    def __init__(self, folder: RunFolder, heading: Sequence[str]) -> None:
        self._folder = folder
        self._lines = [*heading, ""]

    def begin(self, step: Step) -> None:
        """Save the report as it must read if the process is killed during this step."""
        self._save_unfinished(_title("running", step))

    def record(self, outcome: str, step: Step, findings: Sequence[str] = ()) -> None:
        """Add the outcome of a step."""
        self._lines.append(_title(outcome, step))
        for finding in findings:
            self._lines += [" " * _OUTCOME_WIDTH + line for line in finding.splitlines()]
        self._save_unfinished()

    def conclude(self, conclusion: Sequence[str]) -> str:
        """Save the complete report, and return it unmasked."""
        return self._save("", *conclusion)

    def _save_unfinished(self, *last_lines: str) -> None:
        warning = "The run has not finished. If its process is gone, its stacks cost money until you clean up."
        self._save(*last_lines, "", warning)

    def _save(self, *last_lines: str) -> str:
        text = "\n".join([*self._lines, *last_lines, ""])
        self._folder.save(REPORT, text)
        return text


def report_heading(region: str, settings: Mapping[str, str], clean_up_command: str) -> list[str]:
    """Return what somebody needs to repeat the run, and to clean up after it."""
    assignments = " ".join(f"{key}={value}" for key, value in settings.items())
    heading = [
        f"Commit:    {_commit()} (release {VERSION})",
        f"Region:    {region}",
        f"Settings:  {assignments or 'none'}",
        f"Computer:  {platform.system()} {platform.machine()}, Python {platform.python_version()}",
        f"Began:     {time.strftime('%Y-%m-%d %H:%M:%S UTC', time.gmtime())}",
        f"Clean up:  {clean_up_command}",
    ]
    if is_profile_masked():
        heading.append("Profile:   is masked in the saved files. To find its name, run: aws configure list-profiles")
    return heading


def _commit() -> str:
    try:
        description = subprocess.check_output(
            ["git", "describe", "--always", "--dirty", "--long", "--abbrev=10"], cwd=ROOT, stderr=subprocess.DEVNULL
        )
    except OSError, subprocess.CalledProcessError:  # as in a ZIP download
        return "unknown"
    return description.decode().strip()


def _title(outcome: str, step: Step) -> str:
    return f"{outcome:{_OUTCOME_WIDTH}}{step.__doc__}"
