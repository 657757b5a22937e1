"""Collects measurements and prints them as a Markdown table."""

import math
import statistics
import sys
from collections.abc import Sequence
from typing import Final

OURS: Final = "this project"
BY_HAND: Final = "by hand"
_WHOLE_FROM: Final = 10


class Results:
    """The values of each cell of a table with these columns."""

    def __init__(self, *columns: str) -> None:
        self._columns = columns
        self._rows: dict[str, dict[str, list[float]]] = {}

    def add(self, row: str, column: str, value: float) -> None:
        """Add a value, and show it as progress. Infinity means that the benchmark stopped waiting."""
        self._rows.setdefault(row, {}).setdefault(column, []).append(value)
        print(f"{row}: {column}: {figures([value])}", file=sys.stderr, flush=True)

    def table(self) -> str:
        """Return the table. A cell that was not measured is empty."""
        lines = [["", *self._columns], ["---"] * (len(self._columns) + 1)]
        for row, cells in self._rows.items():
            lines.append([row, *(figures(cells[each]) if each in cells else "" for each in self._columns)])
        return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def figures(runs: Sequence[float]) -> str:
    """Return the median, and the range if the runs differ."""
    median, least, most = map(_rounded, (statistics.median(runs), min(runs), max(runs)))
    return median if least == most else f"{median} [{least} to {most}]"


def _rounded(value: float) -> str:
    if math.isinf(value):
        return "timeout"
    return f"{value:.0f}" if value >= _WHOLE_FROM else f"{value:.2g}"
