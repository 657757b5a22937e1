"""Translates between a watch's gRPC messages and the JSON of etcd's gateway, which is the format of stored changes.

https://github.com/etcd-io/etcd/blob/v3.5.1/api/etcdserverpb/rpc.proto
"""

from base64 import b64decode, b64encode
from collections.abc import Iterator, Mapping
from typing import Any

from .protobuf import as_signed, decode, encode

# The field numbers of WatchResponse.
_HEADER = 1
_CANCELED = 4
_COMPACT_REVISION = 5
_CANCEL_REASON = 6
_EVENTS = 11

# The field number in ResponseHeader.
_CLUSTER_ID = 1

# The field numbers of Event.
_TYPE = 1
_KV = 2

_KV_FIELDS = {1: "key", 2: "create_revision", 3: "mod_revision", 4: "version", 5: "value", 6: "lease"}
_FRAGMENT_BYTES = 1024**2


def create_request(request: Mapping[str, Any]) -> bytes:
    """Return the WatchRequest for a ``key``, an optional ``range_end`` and a ``start_revision``."""
    range_end = b64decode(request.get("range_end", ""))
    watch_create_request = encode(b64decode(request["key"]), range_end, int(request["start_revision"]))
    return encode(watch_create_request)  # a WatchRequest wraps it as its first field


def responses(message: bytes) -> Iterator[Mapping[str, Any]]:
    """Split a WatchResponse into fragments, as the gateway would. All but the last are marked with ``fragment``."""
    response: dict[str, Any] = {}
    events: list[Mapping[str, Any]] = []
    size = 0
    for field, value in decode(message):  # etcd writes the fields in the order of their numbers
        if field == _EVENTS:
            if size >= _FRAGMENT_BYTES:
                yield {**response, "events": events, "fragment": True}
                events = []
                size = 0
            event = bytes(value)
            events.append(_event(event))
            size += len(event)
        elif field == _HEADER:
            header = dict(decode(bytes(value)))
            response["header"] = {"cluster_id": str(header[_CLUSTER_ID])}
        elif field == _CANCELED:
            response["canceled"] = True
        elif field == _COMPACT_REVISION:
            response["compact_revision"] = str(value)
        elif field == _CANCEL_REASON:
            response["cancel_reason"] = bytes(value).decode(errors="replace")
    yield {**response, "events": events}


def _event(message: bytes) -> Mapping[str, Any]:
    """Convert an Event to the gateway's JSON, which leaves out the default type PUT."""
    fields = dict(decode(message))
    kv_fields = decode(bytes(fields[_KV]))
    kv = {_KV_FIELDS[field]: _json_value(value) for field, value in kv_fields if field in _KV_FIELDS}
    if fields.get(_TYPE):
        return {"type": "DELETE", "kv": kv}
    return {"kv": kv}


def _json_value(value: int | memoryview) -> str:
    if isinstance(value, memoryview):
        return b64encode(value).decode()
    return str(as_signed(value))
