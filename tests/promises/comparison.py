"""Compares what the last release has promised with what the current code provides.

A promise is a word of a subject: in ``setting etcd:size: default=3``, the word is ``default=3``.

``released.txt`` has the promises of the last release. They are recorded at the time of the release, because with newer
packages its sources may synthesize other templates, or fail.
"""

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
_HEADER = "# What users of the last release rely on. After a release, run python -m tests.promises VERSION"
Promises = dict[str, list[str]]
"""The words of each subject."""

_IS_COMPATIBLE = {
    "min": lambda old, new: int(new) <= int(old),
    "max": lambda old, new: int(new) >= int(old),
    "pattern": is_as_wide,
    "needs": lambda old, new: set(new.split("+")) <= {"", *old.split("+")},
}
"""For words such as ``min=1``, whether a new value keeps the promise of the old value. Other words must not change."""


def released() -> tuple[str, Promises]:
    """Return the version of the last release, and what it promised."""
    promises = parse(RELEASED.read_text(encoding="utf-8"))
    (version,) = promises.pop("release")
    return version, promises


def parse(text: str) -> Promises:
    """Read lines like ``subject: word word``. An indented line continues the previous line, and # begins a comment."""
    promises: Promises = {}
    for line in text.replace("\n  ", " ").splitlines():
        subject, colon, words = line.partition(": ")
        if colon and not line.startswith("#"):
            promises.setdefault(subject, []).extend(words.split())
    return promises


def lost(promised: Promises, current: Promises) -> Promises:
    """Return the promises that ``current`` does not keep. Additional words in ``current`` break no promise."""
    losses: Promises = {}
    for subject, words in promised.items():
        current_words = current.get(subject, [])
        lost_words = [word for word in words if not _is_kept(word, current_words)]
        if lost_words:
            losses[subject] = lost_words
    return losses


def broken(promised: Promises, current: Promises) -> Promises:
    """Return the promises that are not kept, and the IAM actions and warnings that the release did not have."""
    losses = {subject: words for subject, words in lost(promised, current).items() if not _may_only_shrink(subject)}
    additions = {
        subject: words
        for subject, words in lost(current, promised).items()
        if _may_only_shrink(subject) and not _is_warning_of_new_setting(subject, promised)
    }
    return losses | additions


def _may_only_shrink(subject: str) -> bool:
    return subject.startswith(("iam ", "warning "))


def _is_warning_of_new_setting(subject: str, promised: Promises) -> bool:
    return subject.startswith("warning etcd:") and subject.replace("warning", "setting", 1) not in promised


def _is_kept(word: str, current_words: list[str]) -> bool:
    name, _, old_value = word.partition("=")
    if name not in _IS_COMPATIBLE or not current_words:
        return word in current_words

    new_values = [current.partition("=")[2] for current in current_words if current.startswith(f"{name}=")]
    if not new_values:  # the restriction was lifted
        return True
    return any(_IS_COMPATIBLE[name](old_value, new_value) for new_value in new_values)


def explain(promises: Promises) -> str:
    """Format the promises, each group below a comment that says what users would lose."""
    promises_by_loss: dict[str, Promises] = {}
    for subject, words in promises.items():
        loss = LOSSES[subject.split()[0]]
        promises_by_loss.setdefault(loss, {})[subject] = words

    lines = []
    for loss, group in promises_by_loss.items():
        lines += [f"# {loss}", *_format_lines(group)]
    return "\n".join(lines)


def _format_lines(promises: Promises) -> list[str]:
    """Return the lines that ``parse`` reads."""
    return [f"{subject}: {' '.join(words)}" for subject, words in promises.items()]


def record(version: str) -> None:
    """Write a release's promises to ``released.txt``."""
    with tempfile.TemporaryDirectory() as folder:
        sources = Path(folder) / "sources"
        write_sources(version, sources)
        promises = {"release": [version]} | collect(sources)

    wrapper = textwrap.TextWrapper(118, subsequent_indent="  ", break_long_words=False, break_on_hyphens=False)
    lines = [wrapper.fill(line) for line in _format_lines(promises)]
    RELEASED.write_text("\n".join([_HEADER, *lines, ""]), encoding="utf-8")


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
    result = subprocess.run(
        command, cwd=sources, env=variables, input=stdin, stdout=subprocess.PIPE, text=True, check=True
    )
    return result.stdout
