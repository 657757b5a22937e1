"""Takes a member's log line out of the two forms in which it reaches CloudWatch Logs (docs/monitoring.md)."""

import json
import re
from datetime import datetime

_BOOT_LINE = re.compile(r"(?P<time>\d{4}-\d\d-\d\dT[\d:]{8}[+-]\d\d:?\d\d) \S+ \S+: (?P<line>.*)", re.DOTALL)
"""What ``journalctl --output=short-iso`` prints: the time, the host, the program, and the program's line."""


def unwrap(at_s: float, message: str) -> tuple[float, str]:
    """Return when a program wrote the line in this log event, and the line. An unknown form is returned unchanged."""
    if boot_line := _BOOT_LINE.fullmatch(message):
        # The event has the time at which the CloudWatch agent read the line, which can be minutes later.
        return datetime.fromisoformat(boot_line["time"]).timestamp(), boot_line["line"]

    try:
        line = json.loads(message)["body"]["MESSAGE"]
        if not isinstance(line, str):  # the journal exports a line with unprintable characters as a list of bytes
            line = bytes(line).decode(errors="replace")
    except ValueError, KeyError, TypeError:
        return at_s, message
    return at_s, line
