"""Database size, quota and alarms, as real etcd reports them."""

import base64
import ssl
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import timedelta
from unittest.mock import patch

import pytest
from urllib3 import HTTPResponse

from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.facts.model import EtcdAlarm, MemberStatus
from etcd_aws_cluster.etcd.client import EtcdClient
from etcd_aws_cluster.etcd.transport import EtcdResponse, Transport
from tests.support.real_etcd import V3, RealEtcd, eventually, find_binary

QUOTA = 2 * 1024**2
VALUE = base64.b64encode(bytes(256 * 1024)).decode()
TIMEOUT = timedelta(seconds=30)

pytestmark = pytest.mark.real_etcd


@dataclass
class Member:
    """A cluster of one."""

    version: str
    endpoint: str
    client: EtcdClient
    transport: Transport

    def read(self) -> MemberStatus:
        return self.client.read(self.endpoint)

    def ask(self, path: str, body: dict[str, object]) -> EtcdResponse:
        return self.transport.send("POST", self.endpoint, path, body)

    def alarms(self) -> set[tuple[str, str]]:
        """What etcd's own alarm API says."""
        answer = self.ask("/v3/maintenance/alarm", {"action": "GET"}).json()
        return {(alarm["memberID"], alarm["alarm"]) for alarm in answer.get("alarms", [])}

    def fill(self) -> None:
        """Write until etcd accepts no more."""
        keys = (base64.b64encode(str(number).encode()).decode() for number in range(100))
        puts = (self.ask("/v3/kv/put", {"key": key, "value": VALUE}) for key in keys)
        with pytest.raises(EtcdError, match="database space exceeded"):
            list(puts)


@pytest.fixture(params=V3)
def member(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Member]:
    binary = find_binary(request.param)
    etcd = RealEtcd(binary, tmp_path_factory.mktemp("etcd"), [f"--quota-backend-bytes={QUOTA}"])
    transport = Transport(connect_timeout=TIMEOUT, read_timeout=TIMEOUT, tls=ssl.create_default_context)
    try:
        etcd.form(["lone"])
        with EtcdClient(connect_timeout=TIMEOUT, read_timeout=TIMEOUT) as client:
            member = Member(request.param, etcd.endpoint("lone"), client, transport)
            eventually(lambda: member.read().is_linearizable)
            yield member
    finally:
        transport.close()
        etcd.close()


def test_a_full_database_reports_its_size_and_the_nospace_alarm(member: Member) -> None:
    before = member.read()
    assert before.alarms == frozenset()
    assert before.database_bytes is not None
    assert 0 < before.database_bytes < QUOTA
    assert before.quota_bytes == (QUOTA if member.version >= "3.6" else None)

    member.fill()

    full = eventually(lambda: r if (r := member.read()).alarms else None)
    assert full is not None
    assert full.member_id is not None
    assert full.database_bytes is not None
    assert full.alarms == frozenset({EtcdAlarm(full.member_id, "NOSPACE")})
    assert full.database_bytes > before.database_bytes
    assert full.is_linearizable  # so members can still be changed
    assert member.alarms() == {(str(full.member_id), "NOSPACE")}


def test_metrics_come_compressed(member: Member) -> None:
    with patch.object(HTTPResponse, "stream", autospec=True, side_effect=HTTPResponse.stream) as stream:
        assert member.client.read_metrics(member.endpoint).wal_syncs > 0
    assert stream.call_args.args[0].headers["Content-Encoding"] == "gzip"


def test_a_corruption_alarm_is_reported(member: Member) -> None:
    member_id = member.read().member_id
    assert member_id is not None
    member.ask("/v3/maintenance/alarm", {"action": "ACTIVATE", "alarm": "CORRUPT", "memberID": str(member_id)})

    assert eventually(lambda: member.read().alarms) == frozenset({EtcdAlarm(member_id, "CORRUPT")})
    assert member.alarms() == {(str(member_id), "CORRUPT")}
