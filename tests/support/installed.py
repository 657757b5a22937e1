"""Builds the wheel as a release does, and installs it into a separate environment, as a user without a clone would."""

import subprocess
import tempfile
from pathlib import Path

from lab.paths import CACHE, ROOT
from lab.processes import one_at_a_time
from tools.release import build_files


def install(environment: Path, extra: str = "") -> Path:
    """Install the package with an extra such as ``[cdk]``, and return the folder of its programs."""
    with one_at_a_time(CACHE / "wheel.lock"), tempfile.TemporaryDirectory() as folder:
        build_files(Path(folder))
        (wheel,) = Path(folder).glob("*.whl")

        constraints = Path(folder, "constraints.txt")
        constraints.write_text("\n".join(_pins()), encoding="utf-8")
        _uv("venv", "--clear", environment)
        python = environment / "bin/python"
        _uv("pip", "install", "--python", python, "--constraint", constraints, f"{wheel}{extra}")
    return environment / "bin"


def _uv(*arguments: str | Path) -> None:
    subprocess.run(["uv", "--quiet", *arguments], cwd=ROOT, check=True)


def _pins() -> list[str]:
    """Return the pinned versions. requirements.txt itself is no valid constraints file, because it has ``-e .``."""
    files = (ROOT / "requirements.txt", ROOT / "lambda_src/requirements.txt")
    return [line for file in files for line in file.read_text(encoding="utf-8").splitlines() if "==" in line]
