"""Invokes the deployed function of ``examples/shop``."""

from __future__ import annotations

import json

import boto3.session
from botocore.config import Config

from acceptance.names import EXAMPLE_USER, NAME
from etcd_aws_cluster.api.clients import user_secret_name

_EXPECTED = {"read": "opening", "watched": "open"}
_RESPONSE_S = 120
"""Longer than the function's timeout."""


def invocation_problem(session: boto3.session.Session, function: str, address: str) -> str | None:
    """Invoke the function, and return a problem unless it has used etcd.

    Args:
        address: Of a member. Only a cluster without a DNS name needs it, such as the lab's.
    """
    _fill_empty_endpoint(session, address)
    functions = session.client("lambda", config=Config(read_timeout=_RESPONSE_S))
    result = json.load(functions.invoke(FunctionName=function, Payload="{}")["Payload"])
    if result == _EXPECTED:
        return None
    return f"the example's function returned {result.get('errorMessage', result)}, expected {_EXPECTED}"


def _fill_empty_endpoint(session: boto3.session.Session, address: str) -> None:
    secrets = session.client("secretsmanager")
    name = user_secret_name(NAME, EXAMPLE_USER)
    fields = json.loads(secrets.get_secret_value(SecretId=name)["SecretString"])
    if not fields["endpoint"]:
        fields["endpoint"] = f"https://{address}:2379"
        secrets.put_secret_value(SecretId=name, SecretString=json.dumps(fields))
