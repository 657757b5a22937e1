"""Finds the commands that a page offers to its reader."""

import re

IN_A_SENTENCE = r"`((?:aws|etcd-aws|etcdctl) [^`\s]+ [^`]+|(?:make|npx cdk) [^`]+)`"


def commands(page: str) -> str:
    """Return only the commands of a page. Each stays on its line, so that bash reports the line numbers of the page."""
    lines, block = [], ""
    for line in page.splitlines():
        if fence := re.match(r" *```(\w*)", line):
            block = "" if block else fence[1] or "text"
            lines.append("")
        elif block:
            if block == "console":  # commands follow a prompt, and the rest is their output
                is_continued = lines[-1].endswith("\\")
                lines.append(line if is_continued else "".join(re.findall(r"^ *\$ (.*)", line)))
            else:
                lines.append(line if block == "sh" else "")
        else:
            lines.append("; ".join(re.findall(IN_A_SENTENCE, line)))
    return "\n".join(lines)
