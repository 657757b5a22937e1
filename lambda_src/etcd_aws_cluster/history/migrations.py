"""Groups changes so that a migration is one row, apart from the application's own new keys. This module does no I/O."""

from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import replace

from .events import Event, Kind, Run, merge, shape_of, steps

_RENAME = {Kind.CREATED, Kind.DELETED}
_MIN_RENAMES = 2
"""A single creation beside a single deletion is more likely a coincidence."""


def folder_of(key: bytes, prefix: bytes) -> bytes:
    """Return a key's first folder below a prefix, such as ``/shop/v2/``, or else the prefix.

    The prefix's last byte is the separator.
    """
    if not prefix:
        return prefix
    end = key.find(prefix[-1:], len(prefix))
    return prefix if end < 0 else key[: end + 1]


def migration_runs(events: Iterable[Event], prefix: bytes) -> list[Run]:
    """Like ``runs``, but renames belong together, and keys that are created in different folders do not."""

    def shape(step: Run) -> Hashable:
        folders = frozenset(folder_of(key, prefix) for key, kind in step.keys.items() if kind is Kind.CREATED)
        return shape_of(step), folders

    joined_steps = (step for stretch in _alternations(steps(events)) for step in _as_renames(stretch))
    return merge(joined_steps, shape)


def _alternations(all_steps: Iterable[Run]) -> Iterator[Sequence[Run]]:
    """Split steps into stretches, in which single creations and single deletions take turns."""
    stretch: list[Run] = []
    for step in all_steps:
        if stretch and not _is_rename(stretch[-1], step):
            yield stretch
            stretch = []
        stretch.append(step)
    if stretch:
        yield stretch


def _is_rename(first: Run, second: Run) -> bool:
    """Whether two steps create one key and delete another, in either order."""
    changes = first.keys | second.keys if len(first.keys) == len(second.keys) == 1 else {}
    return set(changes.values()) == _RENAME


def _as_renames(stretch: Sequence[Run]) -> Iterator[Run]:
    """Yield a stretch's steps, with each pair as one step. Other writes between renames do not separate them."""
    if len(stretch) < 2 * _MIN_RENAMES:
        for step in stretch:
            yield replace(step, is_bulk_deletion=False) if set(step.keys.values()) == _RENAME else step
        return

    unpaired_count = len(stretch) % 2  # the oldest step may be the application's, so it stays apart
    yield from stretch[:unpaired_count]
    for first, second in zip(stretch[unpaired_count::2], stretch[unpaired_count + 1 :: 2], strict=True):
        yield Run(first.first, second.last, first.keys | second.keys)
