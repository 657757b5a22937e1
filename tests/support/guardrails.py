"""Policies that limit every role in a lab: ``lab.control.tell("/account", guardrail=...)``."""

import re

from acceptance.probe_template import DENY_UPLOADS_WITHOUT_HEADER
from lab.paths import ROOT

READ_DEFAULT_ENCRYPTION = "s3:GetEncryptionConfiguration"
ENCRYPTION_HEADER_REQUIRED = [{"Effect": "Allow", "Action": "*", "Resource": "*"}, DENY_UPLOADS_WITHOUT_HEADER]


def boundary_of_0_12():
    """Return a permissions boundary with the actions that the stack's roles have had up to release 0.12.0."""
    promises = (ROOT / "tests" / "promises" / "released.txt").read_text("utf-8").partition("release: 0.13.0")[0]
    actions_of_roles = re.findall(r"^iam \S+: (.*)", promises.replace("\n  ", " "), re.MULTILINE)
    actions = sorted({action for line in actions_of_roles for action in line.split() if ":" in action})

    is_operator_or_client = {"ArnLike": {"aws:PrincipalArn": "arn:aws:iam::*:role/lab-*"}}
    return [
        {"Effect": "Allow", "Action": actions, "Resource": "*"},
        {"Effect": "Allow", "NotAction": READ_DEFAULT_ENCRYPTION, "Resource": "*", "Condition": is_operator_or_client},
    ]
