"""Puts the shipped ``EtcdClient`` in front of ``FakeEtcd``, so that its logins, timeouts and fallbacks are tested too.

Authentication is enabled. Only the requests that read a member's status are served. A timeout takes no time.
"""

import json
from collections.abc import Iterator, Mapping
from datetime import timedelta
from typing import Any
from unittest.mock import patch

from etcd_aws_cluster.core.errors import NO_USER, EtcdError
from etcd_aws_cluster.core.facts.model import Member, MemberStatus
from etcd_aws_cluster.etcd.client import EtcdClient
from etcd_aws_cluster.etcd.login import Login, User
from etcd_aws_cluster.etcd.protobuf import encode
from etcd_aws_cluster.etcd.transport import EtcdResponse
from tests.fakes.etcd_rules import NOT_FOR_LEARNERS
from tests.fakes.fake_membership import READ_TIMEOUT_S, FakeEtcd, refusal

_READ_TIMEOUT = timedelta(seconds=READ_TIMEOUT_S)

_TLS = sentinel("_TLS")


class FakeGateway:
    """The JSON gateway and the gRPC service of each member.

    Attributes:
        login_queue_s: How long a login waits for other clients' logins, by process.
        has_root_certificate: Whether the functions can get a certificate for etcd's user root.
        certificate_uses: How often the functions have requested that certificate.
    """

    def __init__(self, etcd: FakeEtcd) -> None:
        self._etcd = etcd
        self.login_queue_s: dict[str, float] = {}
        self.has_root_certificate = True
        self.certificate_uses = 0

    def read(self, endpoint: str) -> MemberStatus:
        """Read a member as a new run does, which has no token yet."""
        client = EtcdClient(
            connect_timeout=_READ_TIMEOUT,
            read_timeout=_READ_TIMEOUT,
            login=Login(lambda: User("controller", "password")),
            root_tls=self._root_certificate if self.has_root_certificate else None,
        )
        with (
            patch.multiple(client, _transport=self, read_metrics=self._etcd.read_metrics),
            patch("etcd_aws_cluster.etcd.grpc.call", self._call_grpc),
        ):
            return client.read(endpoint)

    def send(
        self,
        _method: str,
        endpoint: str,
        path: str,
        _body: object = None,
        *,
        headers: Mapping[str, str] | None = None,
        read_timeout: timedelta | None = None,
        **_limits: int,
    ) -> EtcdResponse:
        """Respond in place of ``Transport``."""
        timeout_s = (read_timeout or _READ_TIMEOUT).total_seconds()
        response = self._respond(endpoint, path, timeout_s, has_token=bool(headers))
        return EtcdResponse(path, {}, json.dumps(response).encode())

    def certificate_ends_at(self, _endpoint: str) -> None:
        """Report no expiry, in place of ``Transport``."""

    def _root_certificate(self) -> Any:
        self.certificate_uses += 1
        return _TLS

    def _respond(self, endpoint: str, path: str, timeout_s: float, *, has_token: bool) -> dict[str, Any]:
        process, _ = self._etcd._reach(endpoint)
        status = FakeEtcd.read(self._etcd, endpoint, timeout_s)
        if path == "/version":
            return {"etcdserver": status.version, "etcdcluster": status.version}

        if path == "/v3/auth/authenticate":
            if status.is_learner:
                raise refusal(NOT_FOR_LEARNERS)
            # A login is a quorum read and a write.
            login_s = 2 * self._etcd.write_s(process.name) + self.login_queue_s.get(process.name, 0)
            if login_s >= timeout_s:
                raise _timeout_error(path)
            return {"token": "token"}

        if not has_token and not status.is_learner:
            raise refusal(NO_USER)
        header = {"cluster_id": status.cluster_id, "member_id": status.member_id, "revision": status.revision}
        if path == "/v3/maintenance/status":
            return {"header": header, "isLearner": status.is_learner, **_status_fields(status)}

        assert path == "/v3/cluster/member/list"
        if status.members is None:
            raise _timeout_error(path)
        return {"header": header, "members": [_member_fields(member) for member in status.members]}

    def _call_grpc(self, endpoint: str, method: str, _request: bytes, *, timeout_s: float, **_: Any) -> Iterator[bytes]:
        status = FakeEtcd.read(self._etcd, endpoint, timeout_s)
        header = encode(status.cluster_id or 0, status.member_id or 0, status.revision or 0)
        if method == "Maintenance/Status":
            leader = status.leader_id or 0
            yield encode(header, status.version.encode(), 0, leader, 0, status.raft_term, status.raft_index)
            return

        assert method == "Cluster/MemberList"
        if status.members is None:
            raise _timeout_error(method)
        yield encode(header) + b"".join(encode(0, _encode_member(member)) for member in status.members)


def _timeout_error(request: str) -> EtcdError:
    return EtcdError(f"POST {request}: TimeoutError: timed out", timed_out=True)


def _status_fields(status: MemberStatus) -> dict[str, Any]:
    return {
        "version": status.version,
        "leader": status.leader_id or 0,
        "raftTerm": status.raft_term,
        "raftAppliedIndex": status.raft_index,
    }


def _member_fields(member: Member) -> dict[str, Any]:
    return {
        "ID": str(member.member_id),
        "name": member.name,
        "peerURLs": member.peer_urls,
        "clientURLs": member.client_urls,
        "isLearner": member.is_learner,
    }


def _encode_member(member: Member) -> bytes:
    (peer_url,) = member.peer_urls
    client_url = "".join(member.client_urls)
    return encode(member.member_id, member.name.encode(), peer_url.encode(), client_url.encode(), member.is_learner)
