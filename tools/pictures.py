"""Runs ``make demo`` and draws parts of its output as the README's pictures: ``make pictures``.

The whole output stays in build/demo.log. It also has the parameter and the peers file that the README quotes.
"""

import io
import os
import re
import subprocess
import sys
import textwrap
from itertools import groupby
from pathlib import Path
from typing import Final

from rich.console import Console
from rich.text import Text

from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED
from etcd_aws_cdk.settings.known_releases import newest, release

_ROOT: Final = Path(__file__).parents[1]
_LOG: Final = _ROOT / "build" / "demo.log"
_FIRST_LINES: Final = 2
_LAST_LINES: Final = 6
_COLUMNS: Final = 124
"""Longer lines are wrapped. The status is as wide as its table instead."""
_ETCD: Final = max("3.7.5", newest(RECOMMENDED), key=release)
"""A release without a known defect, as ``etcd-aws init`` would pin it for a new cluster."""
_MARGIN: Final = 2
"""Spare columns. With a slightly wider font, some viewers would cut off the end of a line."""
_INDENT: Final = " " * 12
_GAP: Final = f"{_INDENT}…"
_RESTART_NOTICE: Final = "These clients may need a restart"
"""How the notice about passwords begins. It concerns the demo's client, which the picture does not introduce."""
_AGEING_LINE: Final = re.compile(r"Versions: |etcd \S+ is \d+ d old|The age of etcd ")
"""How the lines of the status begin that would be outdated by the next release, or the next day."""


def main() -> int:
    """Run the demo, and draw the pictures."""
    _LOG.parent.mkdir(exist_ok=True)
    command = [sys.executable, "-m", "lab.demo", "--complete-status", _ETCD]
    with _LOG.open("w", encoding="utf-8") as log:
        subprocess.run(command, env=os.environ | {"FORCE_COLOR": "1"}, stdout=log, check=True)
    draw_pictures(_LOG.read_text("utf-8"), _ROOT / "docs")
    return 0


def draw_pictures(demo_output: str, folder: Path) -> None:
    """Write demo.svg and status.svg into the folder."""
    failures = [_shortened(_step(demo_output, title)) for title in ("A host dies", "All hosts die")]
    _draw(folder / "demo.svg", "make demo", "\n\n".join(failures), _COLUMNS)

    _heading, *lines = _step(demo_output, "How things stand")
    status = _without_ageing_lines(textwrap.dedent("\n".join(lines)))
    _headline, table, _notes = Text.from_ansi(status).plain.split("\n\n", 2)
    if "?" in table:
        sys.exit(f"status.svg was not drawn, because the status has an unknown value. Try again.\n{table}")
    _draw(folder / "status.svg", "etcd-aws status orders", status, max(map(len, table.splitlines())))


def _step(demo_output: str, title: str) -> list[str]:
    """Return the heading and the output of the step whose title begins with these words."""
    (step,) = [step for step in demo_output.split("\n== ") if step.startswith(title)]
    return f"== {step}".rstrip().splitlines()


def _shortened(step: list[str]) -> str:
    """Leave out the middle of a long step and the notice about passwords, mark each gap, and wrap long lines."""
    lines = [line.rstrip() for line in step if line.strip()]
    if len(lines) > _FIRST_LINES + 1 + _LAST_LINES:
        lines = [*lines[:_FIRST_LINES], _GAP, *lines[-_LAST_LINES:]]
    lines = [_GAP if _RESTART_NOTICE in line else line for line in lines]
    return "\n".join(textwrap.fill(line, _COLUMNS, subsequent_indent=_INDENT) for line in lines)


def _without_ageing_lines(status: str) -> str:
    """Leave out the lines with versions and etcd's age, and mark each gap."""
    lines: list[str] = []
    for is_ageing, adjacent_lines in groupby(status.splitlines(), key=_is_ageing):
        if is_ageing:
            lines.append("…")
        else:
            lines.extend(adjacent_lines)
    return "\n".join(lines)


def _is_ageing(line: str) -> bool:
    return bool(_AGEING_LINE.match(Text.from_ansi(line).plain))


def _draw(path: Path, title: str, output: str, max_width: int) -> None:
    """Draw the output in a terminal, which wraps long lines."""
    text = Text.from_ansi(output)
    text.highlight_regex(r"(?m)^== .*", "bold cyan")
    text.highlight_regex(r"is InService|\d+ of \d+ writes found", "bold green")
    longest_line = max(map(len, text.plain.splitlines()))
    width = min(longest_line, max_width)
    console = Console(record=True, file=io.StringIO(), width=width + _MARGIN)
    console.print(text, width=width)

    # Rich would load its font from another host.
    picture = re.sub(r"@font-face \{.*?\}\s*", "", console.export_svg(title=title), flags=re.DOTALL)
    picture = picture.replace("<text ", '<text xml:space="preserve" ')  # some viewers drop leading spaces
    path.write_text(picture, encoding="utf-8")


if __name__ == "__main__":
    sys.exit(main())
