"""The IAM policies in docs/security.md."""

import json
import re

from lab.paths import ROOT


def policy_in(heading):
    """Return the first policy under a heading."""
    section = (ROOT / "docs" / "security.md").read_text("utf-8").partition(f"# {heading}\n")[2]
    return json.loads(re.search(r"```json\n(.*?)```", section, re.DOTALL)[1])
