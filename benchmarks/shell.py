"""Runs programs as a user would, and measures what they take."""

import os
import shlex
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from lab import Lab
from lab.deployment import aws_environment
from lab.environment import project_home
from lab.paths import LabError

ETCD_AWS: Final = (sys.executable, "-m", "etcd_aws")
BOTO3: Final = (sys.executable, "-c", "import boto3; boto3.client('lambda')")
"""The floor of a command that calls AWS."""


class Cost(NamedTuple):
    """What a program has taken. The processor time includes its children."""

    elapsed_s: float
    processor_s: float
    output: str


class Shell:
    """Runs programs as a user would, without the lab's tuning of Python and CDK."""

    def __init__(self, lab: Lab, folder: Path) -> None:
        self._folder = folder
        credentials = {name: value for name, value in lab.operator_environment().items() if name.startswith("AWS_")}
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(("CDK_", "PYTHON"))}
        self._environment = {
            **inherited,
            **project_home(),
            **aws_environment(lab.state.aws_endpoint),
            **credentials,
            "CDK_DISABLE_CLI_TELEMETRY": "true",
        }

    def run(self, command: Sequence[str], subfolder: str = "", variables: Mapping[str, str] | None = None) -> Cost:
        """Run a program, and fail if it fails."""
        environment = {**self._environment, **(variables or {})}
        with tempfile.TemporaryFile("w+") as output:
            began = time.monotonic()
            with subprocess.Popen(
                command,
                cwd=self._folder / subfolder,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            ) as process:
                _, status, usage = os.wait4(process.pid, 0)
            elapsed_s = time.monotonic() - began
            output.seek(0)
            cost = Cost(elapsed_s, usage.ru_utime + usage.ru_stime, output.read())
        if status:
            raise LabError(f"{shlex.join(command)} has failed:\n{cost.output}")
        return cost
