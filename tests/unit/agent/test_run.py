"""The whole agent, with real files and an AWS on loopback.

Also tests bootstrap_agent/etcd_aws_agent/errors.py.
"""

import json
from collections.abc import Callable

import pytest

from tests.fakes.fake_host_aws import (
    INSTANCE,
    FakeAws,
    Scripted,
    parameter,
    ssm_error,
)
from tests.support.agent_host import AgentHost
from tests.support.agent_records import INITIAL_CLUSTER_TOKEN, a_record, an_entry, two_others
from tests.unit.agent.record_responses import DENIED, LISTED, NO_RECORD, STARTED, UNLISTED


def test_a_new_instance_gets_its_marker_and_its_peers_file(host: AgentHost, aws: FakeAws) -> None:
    aws.ssm = [LISTED]

    assert host.run() == 0

    assert host.peers_variables()["ETCD_NAME"] == INSTANCE
    assert json.loads(host.marker_file.read_text()) == {"token": INITIAL_CLUSTER_TOKEN, "incarnation": "g1"}


def test_files_of_an_interrupted_restore_are_deleted_before_a_member_joins(host: AgentHost, aws: FakeAws) -> None:
    rest = host.data_dir / ".restoring" / "snapshot.db"
    rest.parent.mkdir()
    rest.write_text("half of it")
    aws.ssm = [LISTED]

    assert host.run() == 0

    assert not list(host.data_dir.iterdir())


def nothing(_host: AgentHost) -> None:
    """A new disk."""


def own_data(host: AgentHost) -> None:
    host.write_wal()
    host.write_marker()
    host.write_peers_file()


def data_of_another_cluster(host: AgentHost) -> None:
    host.write_wal()
    host.write_marker(token="etcd-other-g7")


@pytest.mark.parametrize(
    ("answer", "disk", "exit_code"),
    [
        (NO_RECORD, nothing, 12),
        (UNLISTED, nothing, 12),
        (DENIED, nothing, 13),
        (parameter(a_record(an_entry(), schema=2)), nothing, 14),
        (UNLISTED, own_data, 15),
        (STARTED, nothing, 16),
        (STARTED, data_of_another_cluster, 17),
        (parameter(a_record(an_entry(incarnation="g2"), state="new")), own_data, 17),
        (parameter(a_record(an_entry(), state="new", token="etcd-other-g1")), own_data, 17),
        (parameter(a_record(an_entry(address="10.0.0.41", started=True))), own_data, 18),
        (NO_RECORD, own_data, 0),
        (DENIED, own_data, 0),
        (STARTED, own_data, 0),
    ],
)
def test_each_outcome_has_its_exit_code_and_moves_no_data(
    host: AgentHost, aws: FakeAws, answer: Scripted, disk: Callable[[AgentHost], None], exit_code: int
) -> None:
    aws.ssm = [answer]
    disk(host)
    before, wal_files = host.contents(), host.wal_files()

    assert host.run() == exit_code

    assert host.wal_files() == wal_files
    if exit_code:
        assert host.contents() == before
        assert host.slept_s == pytest.approx(60 if exit_code in {12, 13} else 0)


@pytest.mark.parametrize("path", ["/proc/etcd-peers", "/dev/null/etcd-peers"])
def test_a_disk_that_cannot_be_written_has_an_exit_code(host: AgentHost, aws: FakeAws, path: str) -> None:
    aws.ssm = [LISTED]
    host.env["ETCD_PEERS_FILE"] = path

    assert host.run() == 19


def test_data_of_another_member_is_moved_and_then_the_file_written(host: AgentHost, aws: FakeAws) -> None:
    aws.ssm = [LISTED]
    host.write_wal()

    assert host.run() == 0

    assert [path.read_text() for path in host.wal_files()] == ["precious"]
    assert not (host.data_dir / "member").exists()
    assert host.peers_file.exists()


def test_a_member_that_restarts_before_it_is_recorded_as_started_keeps_its_data(host: AgentHost, aws: FakeAws) -> None:
    aws.ssm = [LISTED]
    host.run()
    host.write_wal()
    before = host.contents()

    assert host.run() == 0
    assert host.contents() == before


def test_the_agent_waits_until_the_record_lists_its_instance(
    host: AgentHost, aws: FakeAws, capsys: pytest.CaptureFixture[str]
) -> None:
    late, again = (parameter(a_record(an_entry(), *two_others(), previous_version=n)) for n in (5, 0))
    aws.ssm = [NO_RECORD, NO_RECORD, UNLISTED, late, again]

    assert host.run() == 0

    lines = [line.split() for line in capsys.readouterr().err.splitlines()]
    assert [line[1] for line in lines] == ["event=waiting"] * 3 + ["event=write"]
    assert {f"instance={INSTANCE}", "cluster=etcd", "state=existing", "changed=true", "exit=0"} <= set(lines[-1])


def test_a_deadline_of_zero_means_no_deadline(host: AgentHost, aws: FakeAws) -> None:
    host.env["AGENT_DEADLINE_S"] = "0"

    longer_than_default_s = 3600 + 300
    assert host.run(ends_after_s=longer_than_default_s) is None


@pytest.mark.parametrize(
    "failure",
    [
        ssm_error("ThrottlingException"),
        ssm_error("InternalServerError", 500),
        Scripted(503, b"<html>busy</html>"),
        ssm_error("ExpiredTokenException"),
        Scripted(200, b"{}"),
        Scripted(200, b"not json"),
    ],
    ids=lambda scripted: f"{scripted.status}-{scripted.body[:36]!r}",
)
def test_a_failed_call_is_retried(host: AgentHost, aws: FakeAws, failure: Scripted) -> None:
    aws.ssm = [failure, LISTED]

    assert host.run() == 0
    assert host.peers_file.exists()


def test_access_denied_is_logged_once_with_action_and_parameter(
    host: AgentHost, aws: FakeAws, capsys: pytest.CaptureFixture[str]
) -> None:
    aws.ssm = [DENIED, DENIED, DENIED, LISTED]

    assert host.run() == 0

    (log,) = [line for line in capsys.readouterr().err.splitlines() if "AccessDenied" in line]
    assert "ssm:GetParameter /etcd-aws-cluster/etcd/record: " in log
    assert "not authorized" in log


def test_an_aws_outage_delays_a_restart_only_by_seconds(host: AgentHost, aws: FakeAws) -> None:
    aws.ssm = [ssm_error("InternalServerError", 500)]
    own_data(host)

    assert host.run() == 0
    assert 10 <= host.slept_s < 30


def test_a_dry_run_prints_the_file_and_changes_nothing(
    host: AgentHost, aws: FakeAws, capsys: pytest.CaptureFixture[str]
) -> None:
    aws.ssm = [LISTED]
    host.write_wal()
    before = host.contents()

    assert host.run("--dry-run") == 0

    captured = capsys.readouterr()
    assert host.contents() == before
    assert captured.out.startswith("ETCD_INITIAL_CLUSTER_STATE=existing\n")
    assert "would=write" in captured.err
    assert "moves_data_aside=true" in captured.err


def test_the_cached_member_list_of_a_proxy_is_deleted_so_that_it_uses_the_peers_file(
    host: AgentHost, aws: FakeAws
) -> None:
    aws.ssm = [NO_RECORD, UNLISTED]
    host.env["PROXY_ASG"] = "other"
    last_known = host.data_dir / "proxy" / "cluster"
    last_known.parent.mkdir()
    last_known.write_text('{"PeerURLs":["http://10.0.0.99:2380"]}')

    assert host.run("--dry-run") == 12
    assert last_known.exists()
    assert host.run() == 0

    assert not last_known.exists()
    assert host.peers_variables()["ETCD_PROXY"] == "on"
    assert json.loads(aws.posts()[-1][1])["Name"] == "/etcd-aws-cluster/other/record"
    assert not host.marker_file.exists()


def test_a_proxy_that_watches_keeps_the_last_good_file(
    host: AgentHost, aws: FakeAws, capsys: pytest.CaptureFixture[str]
) -> None:
    changed = parameter(a_record(*two_others()[:1]))
    aws.ssm = [UNLISTED, DENIED, parameter("{"), NO_RECORD, UNLISTED, changed]
    host.env["PROXY_ASG"] = "etcd"

    assert host.run("--watch", "60", ends_after_s=600) is None

    log = [line.split()[1:] for line in capsys.readouterr().err.splitlines()]
    assert [words[0] for words in log[:7]] == [
        f"event={event}" for event in ("write", "watching", "kept", "kept", "kept", "write", "write")
    ]
    assert ["changed=true" in words for words in log[5:7]] == [False, True]


def test_a_container_without_the_data_directory_does_not_report_lost_data(
    host: AgentHost, aws: FakeAws, capsys
) -> None:
    aws.ssm = [STARTED]
    host.env.update(AGENT_IN_CONTAINER="1", ETCD_DATA_DIR="/not-mounted/data")

    assert host.run() == 19

    warning, refusal = capsys.readouterr().err.splitlines()
    assert "data_dir=/not-mounted/data" in warning
    assert "is not mounted in this container" in refusal
