"""The KMS key policy from docs/encryption.md."""

import json
import re
from pathlib import Path

PAGE = (Path(__file__).parents[2] / "docs" / "encryption.md").read_text(encoding="utf-8")
DOCUMENTED = json.loads(re.search(r"```json\n(\{.*?)```", PAGE, re.DOTALL)[1])["Statement"]
