"""Reads the clients that the stack has declared."""

import json
from collections.abc import Sequence
from typing import TYPE_CHECKING

from ..api.clients import Client, clients_path
from ..api.settings import from_known
from ..core.errors import AwsError
from .errors import aws_call

if TYPE_CHECKING:
    from mypy_boto3_ssm.client import SSMClient

_MAX_NAMES = 10
"""The limit for one call of GetParameters."""


def read_clients(ssm: SSMClient, cluster_name: str, ids: str) -> Sequence[Client]:
    """Return all declared clients.

    Args:
        ids: The clients' IDs from the function's environment, separated by commas. Each names an SSM parameter. A
            changed client gets a new ID, so a deployment or a rollback switches all clients at once.

    Raises:
        AwsError: A client cannot be read. A partial list would make the controller delete the missing client's user.
    """
    path = clients_path(cluster_name)
    names = [f"{path}/{client_id}" for client_id in ids.split(",") if client_id]

    values: dict[str, str] = {}
    for start in range(0, len(names), _MAX_NAMES):
        with aws_call("GetParameters", path):
            response = ssm.get_parameters(Names=names[start : start + _MAX_NAMES])
        for parameter in response["Parameters"]:
            values[parameter["Name"]] = parameter["Value"]

    missing = [name for name in names if name not in values]
    if missing:
        raise AwsError(
            f"the parameter {missing[0]}, which defines a client, is missing. See docs/runbook.md#undo-manual-changes"
        )
    return [from_known(Client, json.loads(values[name])) for name in names]
