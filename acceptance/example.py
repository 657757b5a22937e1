"""Invokes the deployed function of ``examples/shop``."""

import json

import boto3.session
from botocore.config import Config

from acceptance.names import CLUSTER, EXAMPLE_USER
from etcd_aws_cluster.api.clients import user_secret_name

_EXPECTED_RESULT = {"read": "opening", "watched": "open"}
_READ_TIMEOUT_S = 120
"""Longer than the function's timeout."""


def invocation_problem(session: boto3.session.Session, function: str, member_address: str) -> str | None:
    """Invoke the function, and return a problem unless it could use etcd.

    Args:
        member_address: Used only if the cluster has no DNS name, as in the lab.
    """
    _fill_empty_endpoint(session, member_address)

    functions = session.client("lambda", config=Config(read_timeout=_READ_TIMEOUT_S))
    response = functions.invoke(FunctionName=function, Payload="{}")
    result = json.load(response["Payload"])
    if result == _EXPECTED_RESULT:
        return None
    return f"the example's function returned {result.get('errorMessage', result)}, expected {_EXPECTED_RESULT}"


def _fill_empty_endpoint(session: boto3.session.Session, member_address: str) -> None:
    secrets = session.client("secretsmanager")
    secret_name = user_secret_name(CLUSTER, EXAMPLE_USER)
    fields = json.loads(secrets.get_secret_value(SecretId=secret_name)["SecretString"])
    if not fields["endpoint"]:
        fields["endpoint"] = f"https://{member_address}:2379"
        secrets.put_secret_value(SecretId=secret_name, SecretString=json.dumps(fields))
