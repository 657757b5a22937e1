"""An administrator's terminal, into which tests type the commands of a page."""

import json
import os
import subprocess
import sys
from pathlib import Path

from lab import Lab
from lab.crashes import raise_if_crashed
from lab.loopback_only import sealed
from lab.paths import HOME
from lab.settings import OPERATOR_ROLE
from lab.setup import cdk_command
from tests.end_to_end import session_manager
from tests.support.aws_cli import aws_cli

# The options of base64 differ between macOS and Linux, so accept only those that both have.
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
        _create_home(home, cdk_defaults or {})
        programs = home / "bin"
        _install_programs(programs)

        etcd_folder = Path(lab.state.etcd).parent
        self._variables = {
            "PATH": os.pathsep.join(map(str, [programs, python, etcd_folder, "/usr/bin", "/bin"])),
            "HOME": str(home),
            "CDK_VALIDATION": "false",  # CDK's validation takes seconds to load, and only warns
        }

    def run(self, commands, role=OPERATOR_ROLE):
        """Run commands until one fails, and return their output."""
        dropped_prefixes = ("CDK_HOME", "NODE_OPTIONS", "PYTHON", "VIRTUAL_ENV")
        variables = self._lab.operator_environment(role).items()
        inherited = {name: value for name, value in variables if not name.startswith(dropped_prefixes)}

        result = subprocess.run(
            ["bash", "-e", "-o", "pipefail", "-c", commands],
            cwd=self.folder,
            env=sealed(inherited | self._variables),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        sys.stdout.write(f"$ {commands}\n{result.stdout}")  # pytest shows it if the test fails
        raise_if_crashed(result.stdout)
        assert result.returncode == 0
        return result.stdout


def _create_home(home: Path, cdk_defaults) -> None:
    home.mkdir()
    (home / ".cdk.json").write_text(json.dumps(cdk_defaults))

    # Share the project's cache, because unpacking CDK's library takes seconds.
    (HOME / ".cache").mkdir(parents=True, exist_ok=True)
    (home / ".cache").symlink_to(HOME / ".cache")


def _install_programs(folder: Path) -> None:
    session_manager.install(folder, aws_cli() / "aws")
    (folder / "node").symlink_to(Path(cdk_command()[0]).resolve())
    (folder / "npx").symlink_to(Path(sys.executable).with_name("npx"))
    (folder / "base64").write_text(_PORTABLE_BASE64)
    (folder / "base64").chmod(0o755)
