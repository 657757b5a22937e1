"""An administrator's terminal, into which tests type the commands of a page."""

import json
import os
import subprocess
import sys
from pathlib import Path

from lab import Lab
from lab.loopback_only import sealed
from lab.paths import HOME
from lab.settings import OPERATOR_ROLE
from lab.setup import cdk_command
from tests.end_to_end import session_manager
from tests.support.aws_cli import aws_cli

# macOS has other options than Linux, so accept only what both have.
_PORTABLE_BASE64 = '#!/bin/sh\ncase "$*" in "" | --decode) exec /usr/bin/base64 "$@" ;; *) exit 64 ;; esac\n'


class Terminal:
    """Runs commands in a folder, without input, and by default as a lab's administrator.

    Args:
        python: The folder with the programs of a Python environment.
        cdk_defaults: The content of the user's ``~/.cdk.json``.
    """

    def __init__(self, lab: Lab, folder: Path, *, python: Path, cdk_defaults=None):
        self._lab = lab
        self.folder = folder
        home = lab.directory / "home"
        home.mkdir()
        (home / ".cdk.json").write_text(json.dumps(cdk_defaults or {}))
        (HOME / ".cache").mkdir(parents=True, exist_ok=True)
        (home / ".cache").symlink_to(HOME / ".cache")  # unpacking CDK's library takes seconds

        programs = session_manager.install(home / "bin", aws_cli() / "aws")
        (programs / "node").symlink_to(Path(cdk_command()[0]).resolve())
        (programs / "npx").symlink_to(Path(sys.executable).with_name("npx"))
        (programs / "base64").write_text(_PORTABLE_BASE64)
        (programs / "base64").chmod(0o755)
        path = os.pathsep.join(map(str, [programs, python, Path(lab.state.etcd).parent, "/usr/bin", "/bin"]))
        # CDK's validation takes seconds to load, and only warns.
        self._variables = {"PATH": path, "HOME": str(home), "CDK_VALIDATION": "false"}

    def run(self, commands, role=OPERATOR_ROLE):
        """Run commands until one fails, and return their output."""
        dropped = ("CDK_HOME", "NODE_OPTIONS", "PYTHON", "VIRTUAL_ENV")
        variables = self._lab.operator_environment(role).items()
        inherited = {name: value for name, value in variables if not name.startswith(dropped)}
        done = subprocess.run(
            ["bash", "-e", "-o", "pipefail", "-c", commands],
            cwd=self.folder,
            env=sealed(inherited | self._variables),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        sys.stdout.write(f"$ {commands}\n{done.stdout}")  # pytest shows it if the test fails
        assert done.returncode == 0
        return done.stdout
