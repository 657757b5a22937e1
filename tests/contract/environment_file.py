"""Reads the agent's files as systemd does."""

from __future__ import annotations

import re
from pathlib import Path


def as_systemd_reads_it(path: Path) -> dict[str, str]:
    """Read an EnvironmentFile as systemd.exec(5) says, as far as the agent's files go: anything else is an error."""
    values = {}
    for line in path.read_text().splitlines():
        match = re.fullmatch(r'(?P<key>[A-Z_]+)=(?:"(?P<quoted>[^"\\$`]*)"|(?P<plain>[^\s"\'\\$`#;]+))', line)
        assert match, f"systemd and the shell might not agree about {line!r}"
        values[match["key"]] = match["quoted"] if match["quoted"] is not None else match["plain"]
    return values
