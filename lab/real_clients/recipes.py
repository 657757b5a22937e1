"""Reads the clients' configuration from docs/clients.md, so that the test runs what the page says."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any, Final

from lab.paths import ROOT, LabError

CLUSTER: Final = "orders"
"""The cluster's name in the recipes."""
ENDPOINT: Final = f"https://{CLUSTER}.etcd.internal:2379"
_PAGE: Final = ROOT / "docs" / "clients.md"
_CERTIFICATE_FOLDER: Final = "/var/lib/etcd-client"


def recipe(heading: str, language: str, certificates: Path | None = None) -> str:
    """Return the first code block of a language in a section of the page.

    Args:
        certificates: replaces the folder in which the recipes expect the certificate.

    Raises:
        LabError: the section has no such block.
    """
    section = re.search(
        rf"^##+ {re.escape(heading)}\n(.*?)(?=^##+ |\Z)", _PAGE.read_text("utf-8"), re.MULTILINE | re.DOTALL
    )
    block = section and re.search(rf"^ *```{language}\n(.*?)^ *```", section[1], re.MULTILINE | re.DOTALL)
    if not block:
        raise LabError(f'docs/clients.md has no {language} block under the heading "{heading}"')
    return block[1].replace(_CERTIFICATE_FOLDER, str(certificates or _CERTIFICATE_FOLDER))


def documented_errors() -> dict[str, str]:
    """Return the Python client's errors by their cause, from the page's table. ``…`` stands for any text."""
    section = _PAGE.read_text("utf-8").partition("## If the connection fails\n")[2].partition("\n## ")[0]
    return {cause: error for error, cause in re.findall(r"^\| `(.+?)` \| (.+?) \|", section, re.MULTILINE)}


def declared_clients() -> list[dict[str, Any]]:
    """Return the page's value for ``etcd:clients``."""
    entries = recipe("Declare the clients", "json").strip().rstrip(",")
    return list(json.loads(f"[{entries}]"))
