"""The lab's folders, and its error."""

import subprocess
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).resolve().parent.parent
CACHE: Final = ROOT / ".cache"
DEFAULT_DIRECTORY: Final = CACHE / "lab"
HOME: Final = CACHE / "home"
"""For tests and the CDK app in the lab: aws-cdk-lib keeps caches in the user's home, and has no setting for that."""
CDK: Final = ROOT / "node_modules" / ".bin" / "cdk"
UNIT_OVERRIDE: Final = "unit-override.env"
"""In a host's folder: more variables for etcd, in place of a drop-in for its systemd unit."""
CUT_OFF: Final = "tmp/cut-off"
"""In a lab's folder: has a file for each address that the functions cannot reach."""
ETCDS: Final = "etcds"
"""In a lab's folder: see ``etcds.py``."""
AGENT_MODULE: Final = "bootstrap_agent.build"


class LabError(Exception):
    """The lab cannot do what it was asked; the message says what to do about it."""


def etcd_version(etcd: Path) -> str:
    """Return the version of an etcd binary, for example ``3.5.21``."""
    said = subprocess.run([etcd, "--version"], capture_output=True, text=True, check=True).stdout
    return said.splitlines()[0].rpartition(" ")[2]
