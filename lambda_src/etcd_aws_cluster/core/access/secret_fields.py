"""Parses the JSON in a secret or parameter that an operator may have written."""

import json
from typing import Any

_BYTE_ORDER_MARK = "\ufeff"
"""Windows tools write it at the start of a file, so a chain that was concatenated from files can have several."""
_PEM_FIELDS = ("ca", "cert", "key")


def parse_fields(text: str) -> dict[str, Any] | None:
    """Return the fields of a secret, or None if its text is not a JSON object.

    Byte order marks are removed before the JSON and in the PEM fields. A user name or password is never changed.
    """
    try:
        fields = json.loads(text.removeprefix(_BYTE_ORDER_MARK))
    except ValueError, RecursionError:
        return None  # drop the error, because it could reveal part of the secret
    if not isinstance(fields, dict):
        return None

    for name in _PEM_FIELDS:
        if isinstance(fields.get(name), str):
            fields[name] = fields[name].replace(_BYTE_ORDER_MARK, "")
    return fields
