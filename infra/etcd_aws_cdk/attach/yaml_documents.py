"""Parses the YAML of user data. A few hundred bytes of aliases can stand for gigabytes, so the work is limited."""

from functools import cache
from typing import Any, NamedTuple

import yaml

MAX_NODES = 20_000
"""PyYAML parses this many in about a second. A large cloud-config has a thousand."""


class Document(NamedTuple):
    """A parsed document.

    Attributes:
        nodes: The number of its keys and values, with those that aliases repeat.
        repeated_key: A key that a mapping repeats, and its line. ``content`` has only that key's last value.
    """

    content: object
    nodes: int
    repeated_key: tuple[str, int] | None


class TooManyNodesError(Exception):
    """The document has more than ``MAX_NODES`` keys and values."""


class InvalidYamlError(Exception):
    """The text is not YAML. ``line`` is None if PyYAML names none."""

    def __init__(self, line: int | None) -> None:
        super().__init__(line)
        self.line = line


class _Loader(yaml.SafeLoader):
    """Stops at the limit, and leaves integers as text, because converting a huge one is slow or fails."""

    nodes = 0

    def compose_node(self, parent: Any, index: Any) -> Any:  # noqa: ANN401
        self.nodes += 1
        if self.nodes > MAX_NODES:
            raise TooManyNodesError
        return super().compose_node(parent, index)


_Loader.add_constructor("tag:yaml.org,2002:int", _Loader.yaml_constructors["tag:yaml.org,2002:str"])


def parse_yaml(text: str) -> Document:
    """Parse one document.

    Raises:
        InvalidYamlError: The text is not YAML.
        TooManyNodesError: The document is too large, or too deeply nested.
    """
    try:
        loader = _Loader(text)
        root = loader.get_single_node()
        if root is None:
            return Document(None, 0, None)

        nodes = _count_expanded(root)
        repeated_key = _repeated_key(root)  # first, because the construction merges mappings in place
        return Document(loader.construct_document(root), nodes, repeated_key)
    except TooManyNodesError, RecursionError:  # an alias can also lead back to its own node
        raise TooManyNodesError from None
    except Exception as error:  # PyYAML raises errors of many types, as for `!!bool maybe`
        mark = getattr(error, "problem_mark", None)
        raise InvalidYamlError(mark.line + 1 if mark else None) from error


def _count_expanded(root: yaml.Node) -> int:
    @cache
    def count(node: yaml.Node) -> int:
        total = 1 + sum(map(count, _children(node)))
        if total > MAX_NODES:
            raise TooManyNodesError
        return total

    return count(root)


def _children(node: yaml.Node) -> list[yaml.Node]:
    if isinstance(node, yaml.MappingNode):
        return [child for pair in node.value for child in pair]
    return node.value if isinstance(node, yaml.SequenceNode) else []


def _repeated_key(root: yaml.Node) -> tuple[str, int] | None:
    """Find a key that a mapping repeats, as a list's item does if the hyphen of the next item is missing."""
    nodes = [root]
    for node in nodes:
        nodes += _children(node)
        if not isinstance(node, yaml.MappingNode):
            continue

        names = set()
        for key, _ in node.value:
            if isinstance(key, yaml.ScalarNode) and key.value != "<<":  # that key merges another mapping into this one
                if key.value in names:
                    return key.value, key.start_mark.line + 1
                names.add(key.value)
    return None
