"""Policies that limit every role in a lab: ``lab.control.tell("/account", guardrail=...)``."""

import re

from acceptance.probe_template import DENY_UPLOADS_WITHOUT_HEADER
from lab.paths import ROOT

READ_DEFAULT_ENCRYPTION = "s3:GetEncryptionConfiguration"
ENCRYPTION_HEADER_REQUIRED = [{"Effect": "Allow", "Action": "*", "Resource": "*"}, DENY_UPLOADS_WITHOUT_HEADER]


def narrow_boundary():
    """Return a permissions boundary with the last release's actions, except for reading a bucket's encryption."""
    promises = (ROOT / "tests" / "promises" / "released.txt").read_text("utf-8")
    actions_of_roles = re.findall(r"^iam \S+: (.*)", promises.replace("\n  ", " "), re.MULTILINE)
    actions = sorted({action for line in actions_of_roles for action in line.split() if ":" in action})
    actions.remove(READ_DEFAULT_ENCRYPTION)

    is_operator_or_client = {"ArnLike": {"aws:PrincipalArn": "arn:aws:iam::*:role/lab-*"}}
    return [
        {"Effect": "Allow", "Action": actions, "Resource": "*"},
        {"Effect": "Allow", "NotAction": READ_DEFAULT_ENCRYPTION, "Resource": "*", "Condition": is_operator_or_client},
    ]
