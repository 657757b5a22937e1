"""Reads a member's status and member list over gRPC, where a certificate identifies the user and no login is needed."""

import ssl
from typing import Any

from ..core.facts.model import Member, MemberStatus
from . import grpc, wire
from .protobuf import decode, encode
from .v3 import check_same_member

# The field numbers of ResponseHeader, StatusResponse and DowngradeInfo, with their names in the JSON gateway.
# https://github.com/etcd-io/etcd/blob/v3.6.0/api/etcdserverpb/rpc.proto
_HEADER_FIELDS = {1: "cluster_id", 2: "member_id", 3: "revision"}
_NUMBER_FIELDS = {3: "dbSize", 4: "leader", 6: "raftTerm", 7: "raftAppliedIndex", 9: "dbSizeInUse", 12: "dbSizeQuota"}
_STRING_FIELDS = {2: "version", 11: "storageVersion"}
_HEADER = 1
_ERRORS = 8
_DOWNGRADE_INFO = 13
_DOWNGRADE_ENABLED = 1

# The same for MemberListResponse and Member.
_MEMBERS = 2
_MEMBER_ID = 1
_MEMBER_IS_LEARNER = 5
_MEMBER_URL_FIELDS = {3: "peerURLs", 4: "clientURLs"}
_MEMBER_NAME = 2


def read_status(known: MemberStatus, tls: ssl.SSLContext, timeout_s: float) -> MemberStatus:
    """Return ``known``, completed with the voter's status. An invalid response raises one of ``wire.MALFORMED``."""
    message = b"".join(grpc.call(known.endpoint, "Maintenance/Status", b"", tls=tls, timeout_s=timeout_s))
    return wire.parse_status(_as_gateway_response(message), known)


def read_member_list(status: MemberStatus, tls: ssl.SSLContext, timeout_s: float) -> tuple[Member, ...]:
    """Return a member list that a quorum has confirmed. The member must run etcd 3.5 or later."""
    linearizable = True
    request = encode(linearizable)
    message = b"".join(grpc.call(status.endpoint, "Cluster/MemberList", request, tls=tls, timeout_s=timeout_s))

    response: dict[str, Any] = {"members": []}
    for field, value in decode(message):
        if field == _HEADER:
            response["header"] = _as_gateway_header(bytes(value))
        elif field == _MEMBERS:
            response["members"].append(_as_gateway_member(bytes(value)))
    check_same_member(status, response)
    return wire.parse_members(response)


def _as_gateway_header(message: bytes) -> dict[str, Any]:
    header = dict(decode(message))
    return {name: header.get(number, 0) for number, name in _HEADER_FIELDS.items()}


def _as_gateway_member(message: bytes) -> dict[str, Any]:
    member: dict[str, Any] = {name: [] for name in _MEMBER_URL_FIELDS.values()}
    for field, value in decode(message):
        if field == _MEMBER_ID:
            member["ID"] = str(value)
        elif field == _MEMBER_NAME:
            member["name"] = bytes(value).decode()
        elif field == _MEMBER_IS_LEARNER:
            member["isLearner"] = bool(value)
        elif field in _MEMBER_URL_FIELDS:
            member[_MEMBER_URL_FIELDS[field]].append(bytes(value).decode())
    return member


def _as_gateway_response(message: bytes) -> dict[str, Any]:
    """Decode a StatusResponse into the form in which the JSON gateway would return it."""
    response: dict[str, Any] = {"errors": []}
    for field, value in decode(message):
        if field == _HEADER:
            response["header"] = _as_gateway_header(bytes(value))
        elif field == _ERRORS:
            response["errors"].append(bytes(value).decode())
        elif field == _DOWNGRADE_INFO:
            downgrade_info = dict(decode(bytes(value)))
            response["downgradeInfo"] = {"enabled": bool(downgrade_info.get(_DOWNGRADE_ENABLED))}
        elif field in _STRING_FIELDS:
            response[_STRING_FIELDS[field]] = bytes(value).decode()
        elif field in _NUMBER_FIELDS:
            response[_NUMBER_FIELDS[field]] = value
    return response
