"""The KMS key policy from docs/security.md#the-keys-policy."""

import json
import re
from pathlib import Path

PAGE = (Path(__file__).parents[2] / "docs" / "security.md").read_text(encoding="utf-8")
_, _SECTION = PAGE.split("### The key's policy\n")
DOCUMENTED = json.loads(re.search(r"```json\n(\{.*?)```", _SECTION, re.DOTALL)[1])["Statement"]
