"""The cluster "orders" in two accounts. Choose one with ``-c environment=staging`` (docs/construct.md)."""

import json
import sys
from pathlib import Path
from typing import Any

import aws_cdk as cdk

from etcd_aws_cdk import EtcdCluster

ACCOUNTS = {
    "staging": cdk.Environment(account="111111111111", region="us-east-1"),
    "production": cdk.Environment(account="222222222222", region="us-east-1"),
}
SETTINGS: dict[str, dict[str, Any]] = {
    "staging": {"vpc_id": "vpc-11111111111111111", "size": 1},
    "production": {
        "vpc_id": "vpc-22222222222222222",
        "size": 3,
        "alarm_email": "on-call@example.com",
        "continuous_backup": True,
        "deletion_protection": True,
        "etcd_alarm_days": 120,
    },
}
ADMIN_ROLE = "Admin"  # the name of an IAM role that exists in both accounts
RELEASE = json.loads(Path(__file__).with_name("etcd.json").read_bytes())  # etcd-aws pin updates this file

app = cdk.App()
environment = app.node.try_get_context("environment")
if environment not in ACCOUNTS:
    sys.exit(f"-c environment: got {environment!r}, expected one of {', '.join(ACCOUNTS)}")

stack = cdk.Stack(app, "Etcd", env=ACCOUNTS[environment])
EtcdCluster(
    stack,
    "orders",
    cluster_name="orders",
    auth=True,
    member_logs=True,
    session_manager=True,
    clients=[{"role": ADMIN_ROLE, "user": "admin", "admin": True}],
    backup_operator_role=ADMIN_ROLE,
    **RELEASE,
    **SETTINGS[environment],
)
app.synth()
