"""What a member reports about its database and about etcd's alarms."""

import json
from typing import Any

import pytest

from etcd_aws_cluster.core.facts.model import EtcdAlarm, MemberId, MemberStatus
from etcd_aws_cluster.etcd.client import EtcdClient
from tests.support.scripted_server import ok, serving, serving_paths
from tests.unit.etcd import recorded as r

NOSPACE = f"memberID:{r.N1} alarm:NOSPACE "  # as 3.4, 3.5 and 3.6 write it


def read(client: EtcdClient, **status: object) -> MemberStatus:
    """Read a 3.5 whose status has these fields too."""
    answer: dict[str, Any] = json.loads(r.STATUS) | status
    with serving(status=ok(json.dumps(answer)), list=ok(r.MEMBERS)) as server:
        return client.read(server.endpoint)


def test_a_member_reports_its_database_size_and_quota(client: EtcdClient) -> None:
    reading = read(client, dbSizeQuota="4194304", dbSizeInUse="16384")

    assert (reading.database_bytes, reading.used_bytes, reading.quota_bytes) == (20480, 16384, 4194304)


def test_a_member_without_alarms_reports_an_empty_set(client: EtcdClient) -> None:
    reading = read(client)

    assert reading.alarms == frozenset()
    assert reading.quota_bytes is None


def test_learners_and_members_without_a_leader_report_alarms(client: EtcdClient) -> None:
    with serving(version=ok(r.VERSION_3_4), status=ok(r.STATUS_OF_LEARNER)) as server:
        assert client.read(server.endpoint).alarms == frozenset()
    with serving(status=ok(r.STATUS_WITHOUT_LEADER)) as server:
        assert client.read(server.endpoint).alarms == frozenset()


def test_alarms_are_found_among_other_errors(client: EtcdClient) -> None:
    errors = [NOSPACE, "etcdserver: no leader", f"memberID:{r.N3}  alarm:CORRUPT"]

    assert read(client, errors=errors).alarms == frozenset(
        {EtcdAlarm(MemberId(r.N1), "NOSPACE"), EtcdAlarm(MemberId(r.N3), "CORRUPT")}
    )


def test_an_alarm_without_a_member_is_an_alarm_of_the_cluster(client: EtcdClient) -> None:
    """As etcd's own corruption checks raise it since 3.4.23 and 3.5.7."""
    assert read(client, errors=["alarm:CORRUPT "]).alarms == frozenset({EtcdAlarm(MemberId(0), "CORRUPT")})


@pytest.mark.parametrize("text", ["an alarm in other words", "CORRUPT", f"memberID:{r.N1} alarm:7 "])
def test_an_alarm_in_an_unknown_format_is_still_reported(client: EtcdClient, text: str) -> None:
    reading = read(client, errors=["etcdserver: no leader", text])

    assert reading.alarms == frozenset({EtcdAlarm(MemberId(0), text)})
    assert reading.is_linearizable


def test_alarms_are_unknown_before_3_4(client: EtcdClient) -> None:
    answers = {
        "/version": ok('{"etcdserver":"3.3.27","etcdcluster":"3.3.0"}'),
        "/v3beta/maintenance/status": ok(r.STATUS.replace("3.5.1", "3.3.27")),
        "/v3beta/kv/range": ok(r.RANGE),
        "/v3beta/cluster/member/list": ok(r.MEMBERS),
    }
    with serving_paths(dict(answers)) as server:
        reading = client.read(server.endpoint)

    assert reading.alarms is None
    assert reading.database_bytes == 20480
