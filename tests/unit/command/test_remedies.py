"""Commands and functions during an outage. tests/end_to_end/test_outages.py runs them with a real cluster."""

from unittest.mock import MagicMock, Mock

import pytest

from etcd_aws.__main__ import main
from etcd_aws.client.functions import Function
from etcd_aws.commands import connect
from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.stored.record import RecordState
from etcd_aws_cluster.repair import function as repair_function
from etcd_aws_cluster.status import function as status_function
from tests.support.lambda_harness import LambdaHarness
from tests.support.restore_stack import BACKUP, REPLACED
from tests.support.statuses import oldest_status


@pytest.fixture
def respond(monkeypatch):
    """Return a function that sets the response of the stack's functions."""
    monkeypatch.setattr("boto3.session.Session", lambda **_: MagicMock())
    return lambda response: monkeypatch.setattr(Function, "invoke", lambda *_, **__: response)


@pytest.mark.parametrize(("snapshot", "warns"), [(REPLACED, True), (BACKUP, False)])
def test_backup_warns_if_the_members_have_different_data(respond, capsys, snapshot, warns):
    respond(snapshot.as_payload())
    assert main(["backup", "etcd"]) == 0
    assert ("may be corrupt" in capsys.readouterr().err) is warns


def voter(instance, *, running=True, behind=None, healthy=False):
    member = {"instance": instance, "role": "voter", "version": None}
    return member | {"running": running, "behind": behind, "healthy": healthy}


@pytest.mark.parametrize(
    "members",
    [
        [voter("i-dead", running=False), voter("i-best")],
        [voter("i-unread"), voter("i-behind", behind=5), voter("i-best", behind=0)],
        [voter("i-cut-off", behind=0), voter("i-best", behind=1, healthy=True)],
    ],
    ids=["running", "newest", "healthy"],
)
def test_connect_chooses_the_best_running_member(respond, monkeypatch, members):
    respond(oldest_status(members=members, client_scheme="http"))
    tunnel = MagicMock()
    monkeypatch.setattr(connect, "tunnel", tunnel)
    monkeypatch.setattr(connect, "require_programs", Mock())

    assert main(["connect", "etcd", "--", "true"]) == 0

    assert "i-best" in tunnel.call_args.args


def test_the_repair_function_explains_how_to_start_a_stopped_cluster(monkeypatch):
    stack = LambdaHarness(monkeypatch)
    stack.change_record(state=RecordState.RETIRED)
    assert "etcd-aws start orders" in repair_function.handle({"look": {}}, stack.context)["problem"]


@pytest.mark.parametrize(
    ("message", "remedy"),
    [
        ("etcdserver: mvcc: database space exceeded", "etcd-aws explain NoSpace"),
        ("etcdserver: corrupt cluster", "etcd-aws status"),
    ],
)
def test_the_repair_function_gives_a_remedy_for_an_alarm(monkeypatch, message, remedy):
    stack = LambdaHarness(monkeypatch)
    monkeypatch.setattr(repair_function.Repair, "look", Mock(side_effect=EtcdError(message, message)))
    assert remedy in repair_function.handle({"look": {}}, stack.context)["problem"]


def test_the_status_function_reports_that_a_corrupt_cluster_must_not_be_stopped(monkeypatch):
    stack = LambdaHarness(monkeypatch)
    stack.clients["cloudwatch"] = MagicMock()
    monkeypatch.setattr(status_function, "problem_of_size_zero", lambda *_: "")
    monkeypatch.setattr(status_function, "_read", lambda _call: None)  # the optional facts from AWS
    assert status_function.handle({}, stack.context)["size_zero"] == ""

    stack.corrupt(0, 1)
    assert "different data" in status_function.handle({}, stack.context)["size_zero"]
    assert status_function.handle({}, stack.context)["size_zero_code"] == "data-differs"
