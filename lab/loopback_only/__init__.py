"""Keeps the lab's processes from reaching anything but loopback.

A network namespace would need privileges that many users do not have, so each runtime has its own guard:
``sitecustomize.py`` for Python, ``preload.cjs`` for Node, and a proxy that does not exist for Go.
"""

import json
import os
from pathlib import Path
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Mapping

_FOLDER: Final = Path(__file__).parent
_NO_SERVER: Final = "http://127.0.0.1:0"


def sealed(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the environment with the guards for Python and Node. Child processes inherit them."""
    python_path = filter(None, (str(_FOLDER), environment.get("PYTHONPATH")))
    # Node reads JSON's quotes here, but not its escapes for letters beyond ASCII.
    preload = json.dumps(str(_FOLDER / "preload.cjs"), ensure_ascii=False)
    node_options = filter(None, (f"--require {preload}", environment.get("NODE_OPTIONS")))
    return {**environment, "PYTHONPATH": os.pathsep.join(python_path), "NODE_OPTIONS": " ".join(node_options)}


def sealed_go(environment: Mapping[str, str], proxy: str = _NO_SERVER) -> dict[str, str]:
    """Return the environment for etcd or etcdctl. Go connects directly to loopback, and otherwise to the proxy."""
    kept = {
        name: value
        for name, value in environment.items()
        if not name.upper().endswith(("HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"))
    }
    return {**kept, "HTTP_PROXY": proxy, "HTTPS_PROXY": proxy}
