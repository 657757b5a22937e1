"""Parses durations and JSON that people type, and escapes text for the terminal."""

import json
import re
from typing import Any

_SECONDS_PER_UNIT = {
    **dict.fromkeys(("s", "sec", "secs", "second", "seconds"), 1),
    **dict.fromkeys(("m", "min", "mins", "minute", "minutes"), 60),
    **dict.fromkeys(("h", "hr", "hrs", "hour", "hours"), 3600),
    **dict.fromkeys(("d", "day", "days"), 86400),
    **dict.fromkeys(("w", "week", "weeks"), 7 * 86400),
}
_AMOUNT = re.compile(r"([0-9]{1,9}(?:\.[0-9]{1,9})?|an? )\s?([a-z]+)(?:,? and |,? ?)")
_MAX_CHARACTERS = 100


class RepeatedKeyError(ValueError):
    """An object has one key with two values. JSON's parser would silently keep the last."""

    def __init__(self, key: str, first: object, second: object) -> None:
        super().__init__(f"{printable(key[:100])}: got {first!r:.200} and {second!r:.200}, expected this key once")


def read_json(text: str) -> object:
    """Parse a setting's value that was given as text, as on the command line.

    Raises:
        RepeatedKeyError: An object has one key with two values.
        ValueError: The text is not JSON.
    """
    return json.loads(text, object_pairs_hook=_object_without_repetitions)


def _object_without_repetitions(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    values: dict[str, Any] = {}
    for key, value in pairs:
        if key in values and values[key] != value:
            raise RepeatedKeyError(key, values[key], value)
        values[key] = value
    return values


def read_seconds(text: str) -> float | None:
    """Parse a duration such as ``90m``, ``1h 30min`` or ``an hour`` into seconds. Return None for anything else."""
    # Bound the work on a huge input. The factor leaves room for extra whitespace, which the length limit ignores.
    truncated = text[: 10 * _MAX_CHARACTERS]
    normalized = " ".join(truncated.lower().split())
    if len(normalized) > _MAX_CHARACTERS:
        return None

    amounts = _AMOUNT.findall(normalized)
    unparsed = _AMOUNT.sub("", normalized)
    if not amounts or unparsed:
        return None
    if any(unit not in _SECONDS_PER_UNIT for _, unit in amounts):
        return None
    return sum(_read_number(number) * _SECONDS_PER_UNIT[unit] for number, unit in amounts)


def _read_number(number: str) -> float:
    """Parse a decimal number. The articles "a" and "an" count as 1."""
    return 1 if number.startswith("a") else float(number)


def printable(text: str) -> str:
    """Escape all unprintable characters, so that a terminal cannot interpret them as control sequences."""
    return "".join(map(_escape_if_unprintable, text))


def _escape_if_unprintable(character: str) -> str:
    if character.isprintable():
        return character
    return ascii(character)[1:-1]  # without the quotes
