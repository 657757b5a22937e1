"""The commands of docs/tutorial.md, typed into one shell, in a lab that its own commands start and stop.

The lab has the settings that the page's ``make lab-up`` gives it, and not those of ``init --production``.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from lab.crashes import raise_if_crashed
from lab.paths import ROOT

pytestmark = [pytest.mark.end_to_end, pytest.mark.real_etcd, pytest.mark.timeout(900)]

NEXT = "-- next command --"
# The only difference from a reader's shell is the lab's folder.
SHELL = """set -euo pipefail
python() { "$PYTHON" -m "$2" --dir "$LAB" "${@:3}"; }
.venv/bin/python() { python "$@"; }
make() { eval "$(command make --dry-run "$@" | grep '^python -m lab ')"; }
"""


def steps() -> list[tuple[str, str]]:
    """Return each command with the output that the page shows."""
    page = (ROOT / "docs" / "tutorial.md").read_text("utf-8")
    found = []
    for kind, block in re.findall(r"```(sh|console)\n(.*?)```", page, re.DOTALL):
        parts = block.splitlines() if kind == "sh" else re.split(r"^\$ ", block, flags=re.MULTILINE)[1:]
        found += [each.partition("\n")[::2] for each in parts]
    return found


def as_typed(command: str) -> str:
    """Copy the restore command from the output of ``backup``, and answer the prompts, as the page's reader does."""
    if command.startswith("etcd-aws backup "):
        # The previous step stores a snapshot too. If both were stored in the same second, the printed name would
        # match both. A person never types that fast, but this script can.
        return f"sleep 1; restore=$({command} 2>&1 | sed -n 's/^To restore it: //p')"
    if command.startswith("etcd-aws restore-keys "):
        return f"printf '3\\nyes\\n' | script --quiet --return --command '{command}' /dev/null"  # needs a terminal
    return re.sub(r"etcd-aws restore orders \S+", "$restore", command)


def run(lab: Path) -> list[str]:
    """Return what each command prints."""
    script = SHELL + "".join(f"{as_typed(command)}\necho '{NEXT}'\n" for command, _ in steps())
    try:
        done = subprocess.run(
            ["bash", "-c", script],
            cwd=ROOT,
            env=os.environ | {"LAB": str(lab), "PYTHON": sys.executable},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
    finally:
        subprocess.run([sys.executable, "-m", "lab", "--dir", str(lab), "down"], cwd=ROOT, check=False)
    raise_if_crashed(done.stdout)  # make lab-status accepts exit code 1
    assert done.returncode == 0, done.stdout
    return done.stdout.split(f"{NEXT}\n")[:-1]


def test_the_steps_work_and_etcdctl_prints_what_the_page_shows(tmp_path: Path) -> None:
    printed = run(tmp_path / "lab")

    pairs = [(shown, real) for (command, shown), real in zip(steps(), printed, strict=True) if " etcdctl " in command]
    assert pairs
    assert [real for _, real in pairs] == [shown for shown, _ in pairs]
    assert any("1 of 1 keys are back." in output for output in printed)
    assert "docs/tutorial.md" in printed[0]
    (restore_output,) = (output for output in printed if "orders is back" in output)
    assert "manual.db" in restore_output
