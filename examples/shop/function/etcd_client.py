"""Connects to etcd with a client's secret, and reconnects after errors. Copy this file into your application."""

import json
import logging
import math
import random
import time
from collections.abc import Callable, Iterator
from typing import Any, TypeVar
from urllib.parse import urlsplit

import boto3
import grpc
import pyetcd
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

Client = pyetcd.MultiEndpointEtcd3Client
Result = TypeVar("Result")

_ERRORS = (pyetcd.Etcd3Exception, grpc.RpcError, BotoCoreError, ClientError, ConnectionError)
# A lease has expired, a revision is compacted, or the database is full. Another attempt would not help.
_PERMANENT = (grpc.StatusCode.NOT_FOUND, grpc.StatusCode.OUT_OF_RANGE, grpc.StatusCode.RESOURCE_EXHAUSTED)
_OPTIONS = [
    ("grpc.keepalive_time_ms", 10_000),  # a host that loses power closes no connections
    ("grpc.keepalive_timeout_ms", 3_000),
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.service_config", '{"loadBalancingConfig": [{"pick_first": {"shuffleAddressList": true}}]}'),
]

logger = logging.getLogger(__name__)
logging.getLogger("botocore.parsers").setLevel(logging.INFO)  # at DEBUG, it would log the secret with the key


class Etcd:
    """A connection to etcd, which opens on first use. Give each thread its own."""

    def __init__(self, secret_name: str) -> None:
        self._secret_name = secret_name
        config = Config(connect_timeout=2, read_timeout=5, retries={"total_max_attempts": 1})
        self._secrets = boto3.Session().client("secretsmanager", config=config)
        self._client: Client | None = None

    def run(self, operation: Callable[[Client], Result], retry_for_s: float = 60) -> Result:
        """Call ``operation``, and retry it after errors. A failed write may have taken effect, so it may run twice."""
        deadline = time.monotonic() + retry_for_s
        pause_s = 0.2
        while True:
            try:
                self._client = self._client or self._connect()
                return operation(self._client)
            except _ERRORS as error:
                if _is_permanent(error):
                    raise
                self.close()  # the next attempt reads the secret and looks up the members again
                if time.monotonic() >= deadline:
                    raise ConnectionError(_describe(error)) from error
                logger.warning("Retrying a request to etcd after %s", _describe(error))
            time.sleep(random.uniform(pause_s / 2, pause_s))  # noqa: S311
            pause_s = min(2 * pause_s, 5)

    def close(self) -> None:
        """Close the connection."""
        if self._client:
            self._client.close()
            self._client = None

    def _connect(self) -> Client:
        secret = json.loads(self._secrets.get_secret_value(SecretId=self._secret_name)["SecretString"])
        if "cert" not in secret:
            raise ConnectionError(f"{self._secret_name} has no certificate yet")
        if not secret["endpoint"]:
            raise ValueError(f"{self._secret_name} has no endpoint. Give the cluster a name with etcd:dns_zone_name")

        url = urlsplit(secret["endpoint"])
        tls = grpc.ssl_channel_credentials(secret["ca"].encode(), secret["key"].encode(), secret["cert"].encode())
        # By default, the library refuses an endpoint for five minutes after one failed request.
        client = Client([pyetcd.Endpoint(url.hostname, url.port, creds=tls, opts=_OPTIONS, time_retry=0)], timeout=2)
        client.metadata = [("hasleader", "true")]  # a member that is cut off then ends its watches
        return client


def follow(secret_name: str, prefix: str) -> Iterator[dict[bytes, bytes]]:
    """Yield all keys below a prefix with their values: at once, after each change, and after each reconnection."""

    def read_and_watch(client: Client) -> tuple[dict[bytes, bytes], Iterator[Any]]:
        current = client.get_prefix_response(prefix)
        responses, _ = client.watch_prefix_response(prefix, start_revision=current.header.revision + 1)
        return {entry.key: entry.value for entry in current.kvs}, responses

    etcd = Etcd(secret_name)
    while True:
        values, responses = etcd.run(read_and_watch, retry_for_s=math.inf)
        try:
            yield dict(values)
            for response in responses:
                for event in response.events:
                    if isinstance(event, pyetcd.events.DeleteEvent):
                        del values[event.key]
                    else:
                        values[event.key] = event.value
                yield dict(values)
        except _ERRORS as error:
            logger.warning("Reading %s again after %s", prefix, _describe(error))
        finally:
            etcd.close()


def _is_permanent(error: Exception) -> bool:
    if isinstance(error, grpc.RpcError):
        return error.code() in _PERMANENT
    return isinstance(error, pyetcd.exceptions.RevisionCompactedError)


def _describe(error: Exception) -> str:
    for cause in (error, error.__context__):  # the library replaces gRPC's error with one that has no details
        if isinstance(cause, grpc.RpcError):
            return f"{cause.code().name}: {cause.details()}"
    return str(error) or type(error).__name__
