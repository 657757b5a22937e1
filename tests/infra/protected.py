"""The settings of a stack with every protection that docs/security.md describes, and readers of its policies."""

import json
import re
from collections import defaultdict

from lab.paths import ROOT
from tests.infra.permissions import ACCOUNT, Policies
from tests.support.grants import as_list
from tests.support.templates import HTTPS, properties_of

KEY = f"arn:aws:kms:eu-west-1:{ACCOUNT}:key/11111111-2222-3333-4444-555555555555"
COPY_KEY = f"arn:aws:kms:eu-west-1:{ACCOUNT}:key/99999999-2222-3333-4444-555555555555"
FEATURES = HTTPS | {
    "etcd:etcd_version": "3.7",
    "etcd:auth": True,
    "etcd:clients": [{"role": "app", "user": "app", "write": ["/app/"], "secret": True}],
    "etcd:dns_zone_name": "etcd.internal",
    "etcd:continuous_backup": True,
    "etcd:member_logs": True,
    "etcd:alarm_email": "on-call@example.com",
    "etcd:backup_operator_role": "Operator",
}
PROTECTED = FEATURES | {
    "etcd:kms_key": KEY,
    "etcd:backup_copy": "arn:aws:s3:::the-copy",
    "etcd:backup_copy_kms_key": COPY_KEY,
    "etcd:deletion_protection": True,
    "etcd:tags": {"team": "orders", "cost center": 42},
}
PAGE = (ROOT / "docs" / "security.md").read_text(encoding="utf-8")
_ALLOW_EVERYTHING = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]}


def with_admins(template, *role_names):
    """Return the template's policies, with additional roles that may do everything."""
    roles = {name: {"Type": "AWS::IAM::Role", "Properties": {}} for name in role_names}
    properties = {"PolicyDocument": _ALLOW_EVERYTHING, "Roles": [{"Ref": name} for name in role_names]}
    policy = {"All": {"Type": "AWS::IAM::Policy", "Properties": properties}}
    return Policies({"Resources": template["Resources"] | roles | policy})


def actions_by_role(template):
    """Return each role's actions by the name of its construct. Actions that describe, list or log are left out."""
    actions = defaultdict(set)
    for policy in properties_of(template, "AWS::IAM::Policy").values():
        for role in policy["Roles"]:
            construct = re.sub(r"^(Dns).*|(Function)*(Service)?Role[0-9A-F]{8}$", r"\1", role["Ref"])
            actions[construct].update(_notable_actions(policy["PolicyDocument"]))
    return actions


def _notable_actions(document):
    for statement in document["Statement"]:
        is_for_logs = '"logs.' in json.dumps(statement.get("Condition"))
        if is_for_logs:
            continue
        for action in as_list(statement["Action"]):
            if not re.search(":(Describe|List)|^(logs|sqs):", action):
                yield action
