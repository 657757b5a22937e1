"""The folders in which the acceptance test runs cdk, etcd-aws and the AWS CLI."""

from __future__ import annotations

import json
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any

ROOT = Path(__file__).parents[1]
BUILD_FOLDER = ROOT / "build" / "acceptance"
COMMAND_TIMEOUT_S = 3600


class Workspace:
    """A folder for commands and their settings, so that the test never changes the user's own cdk.json."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def make_clone(self) -> None:
        """Make the folder look like a fresh clone: the project's app and tools, and a cdk.json without settings."""
        shutil.rmtree(self.folder, ignore_errors=True)
        self.folder.mkdir(parents=True)
        for name in ("app.py", "infra", "node_modules", "package.json"):
            (self.folder / name).symlink_to(ROOT / name)

        config = json.loads((ROOT / "cdk.json").read_bytes())
        config["context"] = {key: value for key, value in config["context"].items() if not key.startswith("etcd:")}
        self._write_json("cdk.json", config)

    def read_cdk_context(self) -> dict[str, Any]:
        """Return the context in cdk.json, which includes the cluster's settings."""
        return dict(self._read_cdk_json()["context"])

    def write_cdk_context(self, context: Mapping[str, Any]) -> None:
        """Replace the context in cdk.json."""
        config = self._read_cdk_json()
        config["context"] = context
        self._write_json("cdk.json", config)

    def write_template_settings(self, settings: Mapping[str, str]) -> None:
        """Write the settings that ``etcd-aws template`` reads."""
        self._write_json("etcd.json", settings)

    def run(self, *command: str, env: Mapping[str, str] | None = None) -> None:
        """Run a command, and show its output.

        Raises:
            subprocess.SubprocessError: The command failed or timed out.
        """
        self._run(command, env=env, stdout=None)

    def output_of(self, *command: str, env: Mapping[str, str] | None = None) -> str:
        """Run a command like :meth:`run`, but return its output."""
        return self._run(command, env=env, stdout=subprocess.PIPE).stdout

    def _run(
        self, command: tuple[str, ...], *, env: Mapping[str, str] | None, stdout: int | None
    ) -> subprocess.CompletedProcess[str]:
        print("$", *command, flush=True)
        self.folder.mkdir(parents=True, exist_ok=True)
        result = subprocess.run(
            command, cwd=self.folder, env=env, stdout=stdout, text=True, timeout=COMMAND_TIMEOUT_S, check=False
        )
        if result.returncode:
            raise subprocess.CalledProcessError(result.returncode, " ".join(command[:2]))
        return result

    def _read_cdk_json(self) -> dict[str, Any]:
        return dict(json.loads((self.folder / "cdk.json").read_bytes()))

    def _write_json(self, name: str, content: Mapping[str, Any]) -> None:
        self.folder.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(json.dumps(content, indent=2), encoding="utf-8")
