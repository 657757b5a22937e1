"""Edits the text of a valid settings file, and keeps its comments and its layout.

Python's decoder finds the positions, in a copy of the text whose comments are blanked.
"""

import json
import re
from collections.abc import Sequence
from typing import NamedTuple

from ...settings_file import plain_json, without_comments

Location = Sequence[str | int]
"""The keys and list indexes that lead from the top of the file to a value."""
_DECODER = json.JSONDecoder(parse_int=str)  # Python refuses to convert thousands of digits
_TOKEN = re.compile(r"[^\s,:]")
_COMMA = re.compile(r"\s*,")
_BLANK_REST_OF_LINE = re.compile(r"[ \t\r]*(?=\n)")
_DEFAULT_INDENT = "  "


class UnsafeEditError(Exception):
    """The file cannot be edited safely. The message says why."""


class _Item(NamedTuple):
    """The offsets of an object's key with its value, or of a list's element."""

    start: int
    value_start: int
    end: int


class JsonText:
    """A file's text. Its methods raise ``UnsafeEditError`` if a location is not an object or a list."""

    def __init__(self, text: str) -> None:
        self.text = text
        self._newline = "\r\n" if "\r\n" in text else "\n"
        first_indent = re.search(r'^[ \t]+(?=")', without_comments(text), re.MULTILINE)
        self._indent = first_indent[0] if first_indent else _DEFAULT_INDENT

    def keys_at(self, location: Location) -> list[str]:
        """Return the keys of an object."""
        return [str(key) for key in self._items(location)]

    def put(self, location: Location, key: str, value: object, *, after: str | None = None) -> None:
        """Set a value in an object. A new key follows the key ``after``, or else the last key."""
        items = self._items(location)
        if key in items:
            item = items[key]
            self._replace(item.value_start, item.end, self._format(value, self._line_break_before(item)))
        elif items:
            previous = items[after] if after else max(items.values())
            self._insert_after(previous, key, value)
        else:
            inside = self._offset_of(location) + 1
            self._replace(inside, inside, f"{json.dumps(key)}: {json.dumps(value)}")

    def remove(self, location: Location, key: str) -> None:
        """Remove a key from an object, with one comma, and with its line if nothing else is on it."""
        item = self._items(location)[key]
        uncommented = without_comments(self.text)
        next_comma = _COMMA.match(uncommented, item.end)
        text_before = uncommented[: item.start].rstrip()

        # From the end to the start, so that the offsets stay valid.
        if next_comma:
            self._replace(next_comma.end() - 1, next_comma.end(), "")
        self._replace(item.start, item.end, "")
        self._close_gap(item.start)
        if not next_comma and text_before.endswith(","):
            self._replace(len(text_before) - 1, len(text_before), "")

    def _insert_after(self, previous: _Item, key: str, value: object) -> None:
        uncommented = without_comments(self.text)
        comma = _COMMA.match(uncommented, previous.end)
        offset = comma.end() if comma else previous.end

        line_break = self._line_break_before(previous)
        rest_of_line = _BLANK_REST_OF_LINE.match(uncommented, offset)
        if line_break and rest_of_line:  # a comment at the end of the line stays there
            offset = len(self.text[: rest_of_line.end()].removesuffix("\r"))

        separator = line_break or " "
        addition = f"{separator}{json.dumps(key)}: {self._format(value, line_break)}"
        if comma:
            self._replace(offset, offset, f"{addition},")
        else:
            self._replace(offset, offset, addition)
            self._replace(previous.end, previous.end, ",")

    def _close_gap(self, offset: int) -> None:
        """Remove the line at this offset if it is blank, or else the spaces that follow the offset."""
        line_start = self.text.rfind("\n", 0, offset) + 1
        if blank_line := _BLANK_REST_OF_LINE.match(self.text, line_start):
            self._replace(line_start, blank_line.end() + 1, "")
        else:
            self.text = self.text[:offset] + self.text[offset:].lstrip(" ")

    def _line_break_before(self, item: _Item) -> str | None:
        """Return a newline with the item's indentation. None if the item does not begin its line."""
        start_of_line = self.text[: item.start].rpartition("\n")[2]
        return None if start_of_line.strip() else self._newline + start_of_line

    def _format(self, value: object, line_break: str | None) -> str:
        if line_break is None:
            return json.dumps(value)
        return json.dumps(value, indent=self._indent).replace("\n", line_break)

    def _replace(self, start: int, end: int, new_text: str) -> None:
        self.text = self.text[:start] + new_text + self.text[end:]

    def _offset_of(self, location: Location) -> int:
        if not location:
            return _next_token(plain_json(self.text), 0)
        *parent, key = location
        return self._items(parent)[key].value_start

    def _items(self, location: Location) -> dict[str | int, _Item]:
        """Return the items of an object by key, or of a list by index."""
        plain = plain_json(self.text)
        opening = self._offset_of(location)
        if plain[opening] not in "{[":
            raise UnsafeEditError(f"{location[-1]} is written as a string")

        items: dict[str | int, _Item] = {}
        start = _next_token(plain, opening + 1)
        while plain[start] not in "}]":
            key: str | int = len(items)
            value_start = start
            if plain[opening] == "{":
                key, key_end = _DECODER.raw_decode(plain, start)
                value_start = _next_token(plain, key_end)
            _, end = _DECODER.raw_decode(plain, value_start)
            items[key] = _Item(start, value_start, end)
            start = _next_token(plain, end)
        return items


def _next_token(plain: str, offset: int) -> int:
    """Return the offset of the next key, value or closing bracket."""
    return next(_TOKEN.finditer(plain, offset)).start()
