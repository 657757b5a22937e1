"""The KMS key policy from docs/security.md#the-keys-policy."""

import json
import re

from lab.paths import ROOT

_PAGE = (ROOT / "docs" / "security.md").read_text(encoding="utf-8")
_, _SECTION = _PAGE.split("### The key's policy\n")
_POLICY = re.search(r"```json\n(\{.*?)```", _SECTION, re.DOTALL)[1]

DOCUMENTED = json.loads(_POLICY)["Statement"]
"""The policy's statements."""
