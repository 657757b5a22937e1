"""Parses etcd's JSON responses. A response of an unexpected form raises one of ``MALFORMED``."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any, NamedTuple

from ..api.symptoms import Symptom
from ..core.errors import LOCKED_OUT, EtcdError
from ..core.facts.model import ClusterId, DataHash, EtcdAlarm, Member, MemberId, MemberStatus
from ..core.facts.releases import REPORTS_ALARMS_SINCE, format_minor, is_older_minor, minor_of

MALFORMED = (ValueError, TypeError, LookupError, AttributeError)

_V3_SINCE = (3, 0)
_LEARNERS_SINCE = (3, 4)
_PLACEHOLDER_VERSION = (3, 0)
"""The version of a new cluster until its leader knows each member's. That can last beyond the first writes.

https://github.com/etcd-io/etcd/blob/v3.5.1/server/etcdserver/server.go (monitorVersions)
"""
_PREFIXES = {(3, 0): "/v3alpha", (3, 1): "/v3alpha", (3, 2): "/v3alpha", (3, 3): "/v3beta"}
_ALARM = re.compile(r"(?:memberID:\s*(\d+)\s+)?alarm:\s*([A-Z]+)\s*")


class Versions(NamedTuple):
    """The response to GET /version.

    Attributes:
        server: The major and minor version of the member.
        cluster: The version that all members support; None until the cluster has decided on one.
        text: The member's full version.
    """

    server: tuple[int, int]
    cluster: tuple[int, int] | None
    text: str

    @property
    def prefix(self) -> str:
        """The path of the v3 API: https://etcd.io/docs/v3.5/dev-guide/api_grpc_gateway/#notes."""
        return _PREFIXES.get(self.server, "/v3")

    @property
    def older_cluster_version(self) -> str | None:
        """The cluster's version, such as ``3.6``, if it has been decided and is lower than this member's."""
        if self.cluster is None or self.cluster >= self.server:
            return None
        return format_minor(self.cluster)

    @property
    def supports_v3(self) -> bool:
        """Whether all members support the v3 API. Beside a member of 2.3, etcd 3.0 refuses each call of it."""
        return min(self.server, self.cluster or self.server) >= _V3_SINCE

    @property
    def supports_learners(self) -> bool:
        """Whether all members support learners."""
        if self.server < _LEARNERS_SINCE:
            return False
        return self.cluster is None or self.cluster >= _LEARNERS_SINCE


def problem(error: Exception) -> str:
    """Describe an EtcdError, or the error that parsing a malformed response has raised."""
    if isinstance(error, EtcdError):
        return str(error)
    return f"the response is not from etcd: {error!r}"


def with_error(status: MemberStatus, error: Exception) -> MemberStatus:
    """Return what was read of a member, with the error that prevented reading more."""
    return replace(status, error=problem(error), symptom=_symptom(error, is_running=status.is_running))


def _symptom(error: Exception, *, is_running: bool) -> Symptom | None:
    if not isinstance(error, EtcdError):
        return None
    if error.is_timeout:
        return Symptom.SLOW if is_running else Symptom.HANGS
    if any(message in error.message for message in LOCKED_OUT):
        return Symptom.LOGIN_REJECTED
    return error.symptom


def parse_versions(response: Mapping[str, str]) -> Versions:
    """Parse the response to GET /version."""
    text = response["etcdserver"]
    server = minor_of(text)
    cluster = minor_of(response.get("etcdcluster", ""))  # "not_decided" while a cluster forms
    if server is None or not (2, 0) <= server < (4, 0):
        raise EtcdError(f"etcd {text[:40]} is not supported: the controller knows only the APIs of etcd 2 and 3")
    if cluster == _PLACEHOLDER_VERSION and server > _PLACEHOLDER_VERSION:
        cluster = None
    return Versions(server, cluster, text)


def parse_status(response: Mapping[str, Any], known: MemberStatus) -> MemberStatus:
    """Add the response to POST /v3/maintenance/status to what is already ``known`` of a member.

    Before etcd 3.4, the response has no alarms, and the raft log's last index stands in for the applied index. Before
    3.6, the member's version stands in for the storage version.
    """
    reports_alarms = not is_older_minor(response["version"], REPORTS_ALARMS_SINCE)
    return replace(
        known,
        cluster_id=ClusterId(int(response["header"]["cluster_id"])),
        member_id=MemberId(int(response["header"]["member_id"])),
        version=response["version"],
        storage_version=response.get("storageVersion") or response["version"],
        is_downgrade_enabled=response.get("downgradeInfo", {}).get("enabled", False),
        leader_id=MemberId(int(response.get("leader", 0))) or None,
        raft_index=int(response.get("raftAppliedIndex", response.get("raftIndex", 0))),
        raft_term=int(response.get("raftTerm", 0)),
        revision=int(response["header"].get("revision", 0)) or None,
        is_learner=response.get("isLearner", False),
        database_bytes=int(response.get("dbSize", 0)) or None,
        used_bytes=int(response.get("dbSizeInUse", 0)) or None,
        quota_bytes=max(int(response.get("dbSizeQuota", 0)), 0) or None,  # a disabled quota is negative
        alarms=_alarms(response.get("errors", ())) if reports_alarms else None,
    )


def parse_hash(response: Mapping[str, Any], revision: int) -> DataHash:
    """Parse the response to POST /v3/maintenance/hashkv. ``revision`` is the requested one, or 0 for the newest."""
    compact_revision = int(response.get("compact_revision", 0))
    checksum = int(response.get("hash", 0))
    return DataHash(revision or int(response["header"]["revision"]), compact_revision, checksum)


def parse_members(response: Mapping[str, Any], *, id_field: str = "ID", base: int = 10) -> tuple[Member, ...]:
    """Parse a member list, sorted by ID. The v2 API has its IDs in ``id``, in hex.

    etcd 2.x lists no members until it has read its log. Every cluster has members, so an empty list is invalid.
    """
    members = [
        Member(
            member_id=MemberId(int(entry[id_field], base)),
            name=entry.get("name", ""),
            peer_urls=tuple(entry["peerURLs"]),
            client_urls=tuple(entry.get("clientURLs", ())),
            is_learner=entry.get("isLearner", False),
        )
        for entry in response["members"]
    ]
    if not members:
        raise ValueError("members is empty")
    return tuple(sorted(members, key=lambda member: member.member_id))


def _alarms(errors: Iterable[str]) -> frozenset[EtcdAlarm]:
    """Return the alarms among the errors of a status. The others, such as "no leader", begin with ``etcdserver:``.

    https://github.com/etcd-io/etcd/blob/v3.4.23/etcdserver/api/v3rpc/maintenance.go (Status)
    """
    return frozenset(_alarm(error) for error in errors if not error.startswith("etcdserver:"))


def _alarm(text: str) -> EtcdAlarm:
    """Parse an alarm. A string in an unknown format still counts as an alarm, with the whole string as its kind."""
    match = _ALARM.fullmatch(text)
    if match is None:
        return EtcdAlarm(MemberId(0), text)
    member_id, kind = match.groups()
    return EtcdAlarm(MemberId(int(member_id or 0)), kind)
