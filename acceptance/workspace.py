"""The folders in which the acceptance test runs cdk, etcd-aws and the AWS CLI."""

import json
import shutil
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from acceptance.commands import run_command

ROOT = Path(__file__).parents[1]
BUILD_FOLDER = ROOT / "build" / "acceptance"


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

    def run(
        self, *command: str, env: Mapping[str, str] | None = None, each_second: Callable[[], None] = lambda: None
    ) -> str:
        """Run a command in the folder with :func:`run_command`, and return its standard output."""
        self.folder.mkdir(parents=True, exist_ok=True)
        return run_command(command, self.folder, env, each_second)

    def _read_cdk_json(self) -> dict[str, Any]:
        return dict(json.loads((self.folder / "cdk.json").read_bytes()))

    def _write_json(self, name: str, content: Mapping[str, Any]) -> None:
        self.folder.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(json.dumps(content, indent=2), encoding="utf-8")
