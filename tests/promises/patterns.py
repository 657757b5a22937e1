"""Checks that a regular expression accepts what an earlier one did.

It generates examples from the earlier expression, for each branch, each character and each limit of a repetition.
"""

import re
import string
from re import _parser  # type: ignore[attr-defined]
from typing import Any

_CHARACTERS = string.ascii_letters + string.digits + string.punctuation + " é"
_CATEGORIES = {"CATEGORY_SPACE": r"\s", "CATEGORY_DIGIT": r"\d", "CATEGORY_WORD": r"\w"}
_EXTRA_REPEATS = 3
"""How far beyond its minimum a repetition without a maximum is tried."""


def is_as_wide(old_pattern: str, new_pattern: str) -> bool:
    """Whether the new pattern accepts all examples of the old pattern."""
    if old_pattern == new_pattern:
        return True
    examples = _sequence_examples(_parser.parse(old_pattern))
    return all(re.search(new_pattern, example) for example in examples)


def _sequence_examples(items: Any) -> list[str]:
    """Vary one item at a time, while each other item keeps its first example."""
    examples_by_item = [_item_examples(str(kind), value) for kind, value in items]
    defaults = [item_examples[0] for item_examples in examples_by_item]

    examples = []
    for position, item_examples in enumerate(examples_by_item):
        before = "".join(defaults[:position])
        after = "".join(defaults[position + 1 :])
        examples += [before + example + after for example in item_examples]
    return examples or [""]


def _item_examples(kind: str, value: Any) -> list[str]:
    match kind:
        case "AT":
            return [""]
        case "SUBPATTERN":
            return _sequence_examples(value[-1])
        case "BRANCH":
            _, branches = value
            return [example for branch in branches for example in _sequence_examples(branch)]
        case "MAX_REPEAT":
            return _repetition_examples(*value)
        case _:
            return [character for character in _CHARACTERS if _matches(kind, value, character)]


def _repetition_examples(min_count: int, max_count: int, items: Any) -> list[str]:
    """Return the shortest and the longest repetition, and one for each example of the repeated items."""
    if max_count is _parser.MAXREPEAT:
        max_count = min_count + _EXTRA_REPEATS
    examples = _sequence_examples(items)
    limits = [examples[0] * min_count, examples[0] * max_count]
    return limits + [example * max(min_count, 1) for example in examples]


def _matches(kind: str, value: Any, character: str) -> bool:
    match kind:
        case "IN":
            return _is_in_class(value, character)
        case "ANY":
            return True
        case "LITERAL":
            return ord(character) == value
        case "NOT_LITERAL":
            return ord(character) != value
        case "RANGE":
            first, last = value
            return first <= ord(character) <= last
        case "CATEGORY":
            return re.match(_CATEGORIES[str(value)], character) is not None
        case _:
            raise NotImplementedError(f"cannot generate examples for {kind} in a regular expression")


def _is_in_class(items: Any, character: str) -> bool:
    first_kind, _ = items[0]
    if str(first_kind) == "NEGATE":
        return not _is_in_class(items[1:], character)
    return any(_matches(str(kind), value, character) for kind, value in items)
