"""The releases, what each of them promised, and what the current code does not keep of it.

``released.txt`` names each release, and below it what was new then. That is written down when a version is
released, because with the packages of later years its sources may give other templates, or none.
"""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import textwrap
from pathlib import Path

from lab.environment import NO_ACCOUNT, project_home
from lab.setup import python_path
from tests.promises.collect import LOSSES
from tests.promises.patterns import is_as_wide
from tests.support.releases import write_sources

RELEASED = Path(__file__).with_name("released.txt")
Promises = dict[str, list[str]]
"""The words of each subject."""

_MAY_CHANGE = {
    "min": lambda was, now: int(now) <= int(was),
    "max": lambda was, now: int(now) >= int(was),
    "pattern": is_as_wide,
    "needs": lambda was, now: {*now.split("+")} <= {"", *was.split("+")},
}
"""How the values of these words may change. All other words must stay as they are."""


def released() -> tuple[list[str], Promises]:
    """Return the released versions, the oldest first, and what they promised."""
    found = parse(RELEASED.read_text(encoding="utf-8"))
    return found.pop("release", []), found


def parse(text: str) -> Promises:
    """Read lines like ``subject: word word``. Indented lines continue the one before, and # begins a comment."""
    found: Promises = {}
    for line in text.replace("\n  ", " ").splitlines():
        subject, colon, words = line.partition(": ")
        if colon and not line.startswith("#"):
            found.setdefault(subject, []).extend(words.split())
    return found


def lost(promised: Promises, now: Promises) -> Promises:
    """Return the promises that are not kept. What is new breaks none."""
    found = {key: [word for word in words if not _is_kept(word, now.get(key, []))] for key, words in promised.items()}
    return {subject: words for subject, words in found.items() if words}


def broken(promised: Promises, now: Promises) -> Promises:
    """Return the promises that are not kept, and the IAM actions and warnings that no release has had."""
    losses = {subject: words for subject, words in lost(promised, now).items() if not _may_only_shrink(subject)}
    additions = {
        subject: words
        for subject, words in lost(now, promised).items()
        if _may_only_shrink(subject) and not _is_warning_of_new_setting(subject, promised)
    }
    return losses | additions


def _may_only_shrink(subject: str) -> bool:
    return subject.startswith(("iam ", "warning "))


def _is_warning_of_new_setting(subject: str, promised: Promises) -> bool:
    return subject.startswith("warning etcd:") and subject.replace("warning", "setting", 1) not in promised


def _is_kept(word: str, words: list[str]) -> bool:
    name, _, was = word.partition("=")
    if name not in _MAY_CHANGE or not words:
        return word in words
    values = [each.partition("=")[2] for each in words if each.startswith(f"{name}=")]
    return not values or any(_MAY_CHANGE[name](was, value) for value in values)


def explain(promises: Promises) -> str:
    """Return the promises, with what users would lose as comments."""
    found: dict[str, list[str]] = {}
    for subject, words in promises.items():
        found.setdefault(LOSSES[subject.split()[0]], []).extend(as_lines({subject: words}))
    return "\n".join(line for loss, lines in found.items() for line in (f"# {loss}", *lines))


def as_lines(promises: Promises) -> list[str]:
    """Return what :func:`parse` reads."""
    return [f"{subject}: {' '.join(words)}" for subject, words in promises.items()]


def add(version: str) -> None:
    """Add a release to ``released.txt``."""
    with tempfile.TemporaryDirectory() as folder:
        write_sources(version, Path(folder) / "sources")
        new = {"release": [version], **lost(collect(Path(folder) / "sources"), released()[1])}
    wrapped = textwrap.TextWrapper(118, subsequent_indent="  ", break_long_words=False, break_on_hyphens=False)
    with RELEASED.open("a", encoding="utf-8") as file:
        file.write("\n".join(["", *map(wrapped.fill, as_lines(new)), ""]))


def collect(sources: Path) -> Promises:
    """Return what these sources promise."""
    return parse(run_with(sources, Path(__file__).with_name("collect.py")))


def run_with(sources: Path, program: Path, stdin: str = "") -> str:
    """Run a program that imports these sources, without credentials for AWS, and return its output."""
    variables = {
        "PATH": os.environ["PATH"],
        "PYTHONPATH": python_path(sources),
        **project_home(),
        **NO_ACCOUNT,
        "CDK_VALIDATION": "false",  # that takes half a minute, and tests/infra checks the templates
    }
    # -P: modules come from the sources, and not from the program's folder.
    command = [sys.executable, "-P", str(program)]
    done = subprocess.run(
        command, cwd=sources, env=variables, input=stdin, stdout=subprocess.PIPE, text=True, check=True
    )
    return done.stdout
