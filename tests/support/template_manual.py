"""Runs the commands of docs/template.md with the installed package."""

import os
import shlex
import subprocess
from pathlib import Path

from lab import Lab
from lab.crashes import raise_if_crashed
from lab.deployment import aws_environment, function_platform
from lab.paths import CACHE, ROOT
from lab.settings import with_lab_client
from tests.support.aws_cli import aws_cli
from tests.support.lab_harness import SETTINGS

PACKAGE = CACHE / "package-with-template"
# The cluster has one member, because each further member makes a rolling replacement take longer.
ORDERS = with_lab_client(SETTINGS) | function_platform() | {"etcd:cluster_name": "orders", "etcd:size": "1"}


def documented(beginning: str, page_name: str = "template.md") -> str:
    """Return the first command on a page that begins with these words."""
    page = (ROOT / "docs" / page_name).read_text("utf-8")
    lines = [line.strip() for line in page.replace("\\\n", "").splitlines()]
    return next(line for line in lines if line.startswith(beginning))


def run(lab: Lab, command: str, folder: Path = CACHE, *, fails: bool = False) -> str:
    """Run a command against the lab, assert that it succeeds or ``fails``, and return its output.

    The output of a failure includes its error.
    """
    path = os.pathsep.join([str(aws_cli()), str(PACKAGE / "bin"), "/usr/bin", "/bin"])
    environment = os.environ | aws_environment(lab.state.aws_endpoint) | {"PATH": path, "PYTHONPATH": ""}
    result = subprocess.run(
        shlex.split(command), cwd=folder, env=environment, capture_output=True, text=True, check=False
    )
    raise_if_crashed(result.stderr)
    assert bool(result.returncode) == fails, result.stdout + result.stderr
    return result.stdout + result.stderr if fails else result.stdout
