"""The agent's command line: wrong usage, and what it logs."""

import base64

import pytest

from tests.fakes.fake_host_aws import (
    FakeAws,
    Scripted,
)
from tests.support.agent_host import AgentHost
from tests.unit.agent.record_responses import DENIED, LISTED


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--watch", "30"], "--watch 30; expected"),
        (["--cluster-name", "a b"], "CLUSTER_NAME='a b'"),
        (["--agent-deadline-s", "soon"], "AGENT_DEADLINE_S='soon'"),
        (["--etcd-peers-keys", "seed"], "ETCD_PEERS_KEYS='seed'"),
        (["--renew"], "unrecognized arguments: --renew"),
        (["--user=app"], "unrecognized arguments: --user"),
    ],
)
def test_wrong_usage_has_its_own_exit_code(
    host: AgentHost, capsys: pytest.CaptureFixture[str], arguments: list[str], message: str
) -> None:
    assert host.run(*arguments) == 64
    assert message in capsys.readouterr().err


def test_an_invalid_endpoint_is_wrong_usage(host: AgentHost) -> None:
    host.env["AWS_ENDPOINT_URL_SSM"] = "127.0.0.1:1"

    assert host.run() == 64


def test_an_unknown_flag_exits_with_64_because_2_means_a_missing_instance_id(host: AgentHost) -> None:
    assert host.run("--colour") == 64


def test_ignored_settings_of_the_bash_container_are_logged(
    host: AgentHost, aws: FakeAws, capsys: pytest.CaptureFixture[str]
) -> None:
    aws.ssm = [LISTED]
    host.env.update(RETRY_TIMES="10", ETCD_CURLOPTS="-k")

    assert host.run() == 0

    log = capsys.readouterr().err
    assert "RETRY_TIMES" in log
    assert "ETCD_CURLOPTS" in log


def test_no_secret_is_ever_logged(host: AgentHost, aws: FakeAws, capsys: pytest.CaptureFixture[str]) -> None:
    secret = base64.b64encode(b"a secret of some length").decode()
    aws.ssm = [DENIED, Scripted(500, b""), LISTED]
    host.env.update(AWS_ACCESS_KEY_ID="ENVKEY", AWS_SECRET_ACCESS_KEY=secret, AWS_SESSION_TOKEN=secret[::-1])

    assert host.run() == 0

    captured = capsys.readouterr()
    assert not any(part in captured.err + captured.out for part in (secret, secret[::-1], "ENVKEY"))
