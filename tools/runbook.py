"""Writes what ``etcd_aws_cluster.api.alarms`` says into docs/runbook.md: ``python -m tools.runbook``."""

import re
from pathlib import Path

from etcd_aws_cluster.api.alarms import ALARMS, REASONS
from etcd_aws_cluster.core.rules.actions import Reason

_FLAGS = re.MULTILINE | re.DOTALL
DOCUMENT = Path(__file__).parents[1] / "docs" / "runbook.md"
_CLUSTER = "orders"


def render() -> str:
    """Return the document with the words of today: the beginning of each alarm's section, and the list of reasons."""
    text = DOCUMENT.read_text(encoding="utf-8")
    for name, advice in ALARMS.items():
        first = advice.first.format(cluster=_CLUSTER)
        begin = f"### {name}\n\n**{advice.notice}** {advice.urgency}\n\n**First:** {first[0].lower()}{first[1:]}\n"
        end = f"**Over when** {advice.over}.\n"
        section = rf"^### {name}\n.*?^\*\*First:\*\* [^\n]*\n(.*?)^\*\*Over when\*\* [^\n]*\n"
        (found,) = re.finditer(section, text, _FLAGS)
        text = text.replace(found[0], f"{begin}{found[1]}{end}")
    reasons = "".join(f"- `{name}`: {Reason[name].value}. {_remedy(advice)}\n" for name, advice in REASONS.items())
    (old_reasons,) = re.findall(r"^## Reasons\n\n[^\n]*\n\n(- .*?\n)\n", text, _FLAGS)
    return text.replace(old_reasons, reasons)


def _remedy(advice: str) -> str:
    return f"See [{advice}](#{advice.lower()})." if advice in ALARMS else advice.format(cluster=_CLUSTER)


if __name__ == "__main__":
    DOCUMENT.write_text(render(), encoding="utf-8")
