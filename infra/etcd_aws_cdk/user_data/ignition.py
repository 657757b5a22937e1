"""The Ignition format, for Flatcar.

Ignition applies it once, before systemd starts: https://coreos.github.io/ignition/configuration-v3_3/
"""

import json
from collections.abc import Sequence
from typing import Any
from urllib.parse import quote

from .compression import gzip_base64
from .host_files import HostFile

# These units update Flatcar and reboot it. Here an instance refresh does the updates, one member at a time.
_MASKED_UNITS = ("locksmithd.service", "update-engine.service")


def render_ignition(files: Sequence[HostFile]) -> str:
    """Return an Ignition config that writes the files, enables the units, and turns off Flatcar's own updates."""
    plain_files = [_file_entry(file) for file in files if not file.unit]
    units = [_unit_entry(file) for file in files if file.unit]
    masked_units = [{"name": name, "mask": True} for name in _MASKED_UNITS]
    config = {
        "ignition": {"version": "3.3.0"},
        "storage": {"files": plain_files},
        "systemd": {"units": [*units, *masked_units]},
    }
    return json.dumps(config, separators=(",", ":"))


def _unit_entry(file: HostFile) -> dict[str, Any]:
    entry: dict[str, Any] = {"name": file.unit}
    if file.is_started:
        entry["enabled"] = True
    entry["contents"] = file.text
    return entry


def _file_entry(file: HostFile) -> dict[str, Any]:
    if file.is_program:
        mode = 0o755
        contents = {"compression": "gzip", "source": f"data:;base64,{gzip_base64(file.text)}"}
    else:
        mode = 0o644
        # Not compressed, because the deployment must still be able to replace the placeholders in the file.
        contents = {"source": f"data:,{quote(file.text, safe='')}"}
    return {"path": file.path, "overwrite": True, "mode": mode, "contents": contents}
