"""The diagram of the stages in docs/contributing/stages.md, as data."""

import functools
import re
from pathlib import Path
from typing import NamedTuple

from etcd_aws_cluster.core.observation.view import View
from etcd_aws_cluster.core.rules.actions import Action
from etcd_aws_cluster.core.stored.record import ClusterRecord
from etcd_aws_cluster.core.stored.stage import stage_of

_PAGE = Path(__file__).parents[2] / "docs" / "contributing" / "stages.md"
_ARROW = re.compile(r"^(\w*) +[─┬├└]+ (.+?) ─+> (\w+)$", re.MULTILINE)
NO_RECORD = "NoRecord"


class Arrow(NamedTuple):
    """``transition`` is the name of a function in core/stored/stage.py."""

    source: str
    transition: str
    target: str


@functools.cache
def arrows() -> frozenset[Arrow]:
    """Return the diagram's arrows. An arrow on a line without a source begins at the stage above it."""
    drawn = set()
    source = None
    for named_source, label, target in _ARROW.findall(_PAGE.read_text(encoding="utf-8")):
        source = named_source or source
        for transition in label.split(", "):
            drawn.add(Arrow(source, transition.replace(" ", "_"), target))
    return frozenset(drawn)


def node_of(record: ClusterRecord | None) -> str:
    """Return the name of a record's stage in the diagram."""
    return type(stage_of(record)).__name__ if record else NO_RECORD


def check_against_diagram(view: View, action: Action) -> None:
    """Fail if the action changes the stage in a way that the diagram does not show."""
    record = getattr(action, "record", None)
    if record is None:
        return
    source = node_of(view.stored.record)
    target = node_of(record)
    is_drawn = any((arrow.source, arrow.target) == (source, target) for arrow in arrows())
    assert source == target or is_drawn, f"{_PAGE.name} has no arrow from {source} to {target}"
