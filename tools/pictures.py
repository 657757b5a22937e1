"""Runs ``make demo`` and draws parts of its output as the README's pictures: ``make pictures``."""

from __future__ import annotations

import io
import os
import re
import subprocess
import sys
import textwrap
from pathlib import Path
from typing import Final

from rich.console import Console
from rich.text import Text

_DOCS: Final = Path(__file__).parents[1] / "docs"
_MOST_LINES: Final = 12
_MOST_COLUMNS: Final = 130
_PICTURES: Final = {
    "demo": ("make demo", ("A host dies", "All hosts die")),
    "status": ("etcd-aws status", ("How things stand",)),
}
"""For each picture its title, and the steps of the demo that it shows."""


def main() -> int:
    """Draw all pictures."""
    environment = os.environ | {"FORCE_COLOR": "1"}
    command = [sys.executable, "-m", "lab.demo"]
    done = subprocess.run(command, env=environment, stdout=subprocess.PIPE, text=True, check=True)
    steps = [f"== {step}".splitlines() for step in done.stdout.split("\n== ")[1:]]
    for name, (title, wanted) in _PICTURES.items():
        chosen = [step for step in steps if step[0].removeprefix("== ").startswith(wanted)]
        if len(chosen) == 1:  # one command's output: show all of it, and leave the heading to the picture's title
            output = textwrap.dedent("\n".join(chosen[0][1:])).rstrip()
        else:
            output = "\n\n".join(map(_shortened, chosen))
        lines = Text.from_ansi(output).split()
        for line in lines:
            line.truncate(_MOST_COLUMNS, overflow="ellipsis")
        text = Text("\n").join(lines)
        text.highlight_regex(r"(?m)^== .*", "bold cyan")
        text.highlight_regex(r"is InService|\d+ of \d+ writes found", "bold green")
        console = Console(record=True, file=io.StringIO(), width=max(map(len, text.plain.splitlines())))
        console.print(text)
        # Rich would load its font from another host.
        picture = re.sub(r"@font-face \{.*?\}\s*", "", console.export_svg(title=title), flags=re.DOTALL)
        picture = picture.replace("<text ", '<text xml:space="preserve" ')  # some viewers drop leading spaces
        (_DOCS / f"{name}.svg").write_text(picture, encoding="utf-8")
    return 0


def _shortened(step: list[str]) -> str:
    """Leave out the middle of a long step."""
    lines = [line.rstrip() for line in step if line.strip()]
    if len(lines) > _MOST_LINES:
        lines = [*lines[:3], "            …", *lines[4 - _MOST_LINES :]]
    return "\n".join(lines)


if __name__ == "__main__":
    sys.exit(main())
