"""Uses etcd as an application does, through the client function that ``app.py`` deploys in the cluster's VPC."""

import json
import time
from base64 import b64decode, b64encode
from collections.abc import Mapping
from typing import Any

import boto3.session

from acceptance.group import GroupReader
from acceptance.names import CLIENT_STACK, CLUSTER, STACK
from acceptance.stacks import StackReader


class ClientFunction:
    """Sends transactions to etcd, and notices if a key that it has written is lost."""

    def __init__(self, session: boto3.session.Session) -> None:
        self._lambda = session.client("lambda")
        self._stacks = StackReader(session.client("cloudformation"))
        self._group = GroupReader(session, CLUSTER)
        self._written_keys: set[str] = set()

    def oldest_key(self) -> str:
        """Return the oldest of the keys that :meth:`write_and_verify` has written."""
        return min(self._written_keys)

    def write_and_verify(self) -> str | None:
        """Write a new key and read all keys, in one transaction. Return the error if the transaction fails.

        Raises:
            RuntimeError: Keys from earlier calls are lost. Each loss is reported once, so that later steps can pass.
        """
        new_key = f"acceptance/{time.time_ns()}"
        try:
            stored_keys = self.read_keys(put_request(new_key))
        except ConnectionError as error:
            return str(error)

        lost_keys = self._written_keys - stored_keys
        self._written_keys -= lost_keys
        self._written_keys.add(new_key)
        if lost_keys:
            raise RuntimeError(f"{len(lost_keys)} keys that a client has written are lost")
        return None

    def read_keys(self, *preceding_requests: Mapping[str, Any]) -> set[str]:
        """Return all keys with the client's prefix. The preceding requests run in the same transaction."""
        range_request = {"requestRange": {"key": _base64("acceptance/"), "range_end": _base64("acceptance0")}}
        responses = self.transact(*preceding_requests, range_request)["responses"]
        key_values = responses[-1]["response_range"]["kvs"]
        return {b64decode(key_value["key"]).decode() for key_value in key_values}

    def transact(self, *requests: Mapping[str, Any], from_secret: bool = False, anonymous: bool = False) -> Any:  # noqa: ANN401 - etcd's response
        """Send a transaction, and return etcd's response.

        Args:
            from_secret: Use the certificate in the client's secret, instead of requesting one from the signer.
            anonymous: Do not log in with the user's password.

        Raises:
            ConnectionError: The request failed, or etcd refused it.
        """
        endpoint = self._stacks.outputs(STACK).get("Endpoint") or f"https://{self._group.member_address()}:2379"
        event = {
            "endpoint": endpoint,
            "body": {"success": requests},
            "from_secret": from_secret,
            "anonymous": anonymous,
        }
        function = self._stacks.outputs(CLIENT_STACK)["ClientName"]

        response = self._lambda.invoke(FunctionName=function, Payload=json.dumps(event))
        result = json.load(response["Payload"])
        if "FunctionError" in response:
            raise ConnectionError(f"a client cannot use {endpoint}: {result['errorMessage']}")
        return result


def put_request(key: str, *, lease: int = 0) -> Mapping[str, Any]:
    """Return the part of a transaction that writes a key. The lease 0 means none."""
    return {"requestPut": {"key": _base64(key), "lease": lease}}


def delete_request(key: str) -> Mapping[str, Any]:
    """Return the part of a transaction that deletes a key."""
    return {"requestDeleteRange": {"key": _base64(key)}}


def _base64(key: str) -> str:
    """Encode a key for etcd's JSON gateway."""
    return b64encode(key.encode()).decode()
