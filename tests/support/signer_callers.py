"""The proofs that callers send to the signer, the identities that STS reports for them, and roles' trust policies."""

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any
from urllib.parse import urlencode

NOW = datetime(2026, 12, 17, 9, 0, tzinfo=UTC)
ACCOUNT = "123456789012"
FIELDS = {
    "Action": "GetCallerIdentity",
    "Version": "2011-06-15",
    "X-Amz-Algorithm": "AWS4-HMAC-SHA256",
    "X-Amz-Credential": "ASIAEXAMPLE/20261217/eu-west-1/sts/aws4_request",
    "X-Amz-Date": "20261217T090000Z",
    "X-Amz-Expires": "60",
    "X-Amz-SignedHeaders": "host;x-etcd-request",
    "X-Amz-Security-Token": "a+b/c==",
    "X-Amz-Signature": "00ff",
}
"""The fields of a presigned request to STS that was signed at ``NOW``."""


def query(fields: Mapping[str, str] = FIELDS, **changes: str) -> str:
    """Return a proof, which is a query string. Underscores in the names of ``changes`` become dashes."""
    changed_fields = {name.replace("_", "-"): value for name, value in changes.items()}
    return urlencode({**fields, **changed_fields})


def identity(arn: str, account: str = ACCOUNT) -> dict[str, str]:
    """Return what GetCallerIdentity reports for a caller."""
    session_name = arn.rpartition("/")[2]
    return {"Arn": arn, "Account": account, "UserId": f"AROAEXAMPLE:{session_name}"}


def allow(principal: object) -> dict[str, Any]:
    return {"Effect": "Allow", "Principal": principal, "Action": "sts:AssumeRole"}


EC2 = {"Service": "ec2.amazonaws.com"}
TRUST_POLICIES = [
    (allow(EC2), True),
    ([allow(EC2)], True),
    ([allow({"Service": ["ec2.amazonaws.com"]})], True),
    ([allow({"Service": "ec2.amazonaws.com.cn"})], True),
    ([allow(EC2), {"Effect": "Deny", "Principal": "*", "Action": "sts:AssumeRole"}], True),
    ([allow(EC2), allow({"AWS": f"arn:aws:iam::{ACCOUNT}:root"})], False),
    ([allow(EC2 | {"AWS": f"arn:aws:iam::{ACCOUNT}:role/admin"})], False),
    ([allow({"Service": ["ec2.amazonaws.com", "lambda.amazonaws.com"]})], False),
    ([allow("*")], False),
    ([{"Effect": "Allow", "NotPrincipal": EC2, "Action": "sts:AssumeRole"}], False),
]
"""Statements of trust policies, and whether only EC2 may assume a role that has them."""
