"""Reads the TTLs with which leases were granted. etcd has no call that returns more than one."""

from collections.abc import Collection, Generator
from contextlib import closing
from datetime import timedelta
from typing import TYPE_CHECKING

from ..core.errors import EtcdError
from .protobuf import as_signed, decode, encode

if TYPE_CHECKING:
    from .client import EtcdClient

# The field numbers of LeaseTimeToLiveResponse.
# https://github.com/etcd-io/etcd/blob/v3.5.1/api/etcdserverpb/rpc.proto
_ID = 2
_GRANTED_TTL = 4

_CALL_TIMEOUT = timedelta(seconds=10)


def granted_ttls(etcd: EtcdClient, endpoint: str, leases: Collection[int]) -> Generator[tuple[int, int | None]]:
    """Yield each lease's ID with its TTL in seconds, in any order. The TTL is None if the lease no longer exists."""
    has_grpc_worked = False
    try:
        with closing(etcd.grpc_calls(endpoint, "Lease/LeaseTimeToLive", map(encode, leases))) as messages:
            for message in messages:
                has_grpc_worked = True
                numbers = {field: value for field, value in decode(message) if isinstance(value, int)}
                yield as_signed(numbers.get(_ID, 0)), numbers.get(_GRANTED_TTL)
    except EtcdError:
        if has_grpc_worked:
            raise
    if has_grpc_worked:
        return

    # Fall back to the JSON gateway, which takes one request at a time, and also fails if the member is at fault.
    for lease in leases:
        ttl = etcd.call(endpoint, "/lease/timetolive", {"ID": str(lease)}, _CALL_TIMEOUT).get("grantedTTL")
        yield lease, int(ttl) if ttl else None
