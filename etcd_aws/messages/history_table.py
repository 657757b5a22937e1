"""The table of ``etcd-aws history``."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from rich.cells import cell_len

from etcd_aws_cluster.api.payloads import HistoryRow

_RANGE_SEPARATOR = " to "
_KEY_INDENT = "    "


class _Cells(NamedTuple):
    """A line of the table, without its keys."""

    revisions: str
    time: str
    deleted: str = ""
    overwritten: str = ""
    created: str = ""


_HEADINGS = _Cells("REVISION", "TIME (UTC)", "DELETED", "OVERWRITTEN", "CREATED")


def history_table(rows: Sequence[HistoryRow], width: int | None) -> list[str]:
    """Return the lines of the most compact layout that fits. No key is shortened, even if it exceeds the width.

    Args:
        width: The terminal's number of columns. With None, each row is one line.
    """
    table = list(_with_keys_beside(rows))
    if width is None or _fits(table, width):
        return table
    return list(_with_keys_below(rows, width))


def _with_keys_beside(rows: Sequence[HistoryRow]) -> Iterator[str]:
    heading, *lines = _align([_cells(row) for row in rows])
    yield f"{heading}  EXAMPLES"
    for line, row in zip(lines, rows, strict=True):
        yield f"{line}  {', '.join(row['examples'])}"


def _with_keys_below(rows: Sequence[HistoryRow], width: int) -> Iterator[str]:
    cells = [_cells(row) for row in rows]
    lines_per_row = 1
    if not _fits(_align(cells), width):  # after a restore, revisions have 13 digits or more
        cells = [half for whole in cells for half in _split_ranges(whole)]
        lines_per_row = 2

    lines = (line.rstrip() for line in _align(cells))
    yield next(lines)
    for row in rows:
        for _ in range(lines_per_row):
            if line := next(lines):  # a row without a range has an empty second line
                yield line
        yield from _key_lines(row["examples"], width)


def _key_lines(keys: Sequence[str], width: int) -> list[str]:
    """Return the keys in one line if they fit, and otherwise in one line each."""
    together = [_KEY_INDENT + ", ".join(keys)]
    if _fits(together, width):
        return together
    return [_KEY_INDENT + key for key in keys]


def _fits(lines: Sequence[str], width: int) -> bool:
    return all(cell_len(line) <= width for line in lines)


def _align(body: Sequence[_Cells]) -> list[str]:
    """Return the headings and these cells as lines, with each column as wide as its content."""
    table = [_HEADINGS, *body]
    revisions, time, deleted, overwritten, created = (max(map(len, column)) for column in zip(*table, strict=True))
    lines = []
    for cells in table:
        counts = f"{cells.deleted:>{deleted}}  {cells.overwritten:>{overwritten}}  {cells.created:>{created}}"
        lines.append(f"{cells.revisions:<{revisions}}  {counts}  {cells.time:<{time}}")
    return lines


def _split_ranges(cells: _Cells) -> tuple[_Cells, _Cells]:
    """Move the end of each range into a second line."""
    first_revision, to_last_revision = _split_range(cells.revisions)
    first_time, to_last_time = _split_range(cells.time)
    return cells._replace(revisions=first_revision, time=first_time), _Cells(to_last_revision, to_last_time)


def _split_range(text: str) -> tuple[str, str]:
    start, separator, end = text.partition(_RANGE_SEPARATOR)
    return start, separator.lstrip() + end


def _cells(row: HistoryRow) -> _Cells:
    return _Cells(_revisions(row), _time_range(row), str(row["deleted"]), str(row["overwritten"]), str(row["created"]))


def _revisions(row: HistoryRow) -> str:
    if row["first"] == row["last"]:
        return str(row["first"])
    return f"{row['first']}{_RANGE_SEPARATOR}{row['last']}"


def _time_range(row: HistoryRow) -> str:
    """Return when a change was made. Only the times of the backups before and after it are known."""
    since = _short_time(row["since"])
    until = _short_time(row["until"])
    if since and until:
        day = since[: len("2026-12-17 ")]
        return f"{since}{_RANGE_SEPARATOR}{until.removeprefix(day)}"
    if since:
        return f"after {since}"
    if until:
        return f"until {until}"
    return "?"


def _short_time(timestamp: str | None) -> str | None:
    """Shorten 2026-12-17T03:00:07+00:00 to 2026-12-17 03:00:07, which ``--at`` accepts."""
    return timestamp[:19].replace("T", " ") if timestamp else None
