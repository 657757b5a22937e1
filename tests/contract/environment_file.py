"""Reads the agent's files as systemd does."""

import re
from pathlib import Path

_ASSIGNMENT = re.compile(r'(?P<key>[A-Z_]+)=(?:"(?P<quoted>[^"\\$`]*)"|(?P<plain>[^\s"\'\\$`#;]+))')
"""The part of systemd.exec(5)'s syntax that a shell reads in the same way."""


def read_environment_file(path: Path) -> dict[str, str]:
    """Return the variables of an EnvironmentFile. Fail on a line that a shell might read differently."""
    variables = {}
    for line in path.read_text().splitlines():
        match = _ASSIGNMENT.fullmatch(line)
        assert match, f"systemd and the shell might not agree about {line!r}"
        variables[match["key"]] = match["plain"] or match["quoted"]
    return variables
