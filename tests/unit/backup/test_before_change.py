"""An upgrade of etcd needs a snapshot. Nothing else that CloudFormation does may fail for want of one."""

from typing import Any

import pytest

from etcd_aws_cluster.backup.before_change import BeforeChange
from etcd_aws_cluster.backup.inspection import Findings
from etcd_aws_cluster.core.errors import EtcdError, RecordError
from tests.support.function_settings import read_settings

OLD, NEW = "3.5.29", "3.5.100"


class Deployment:
    """A request of CloudFormation, and the answer.

    Attributes:
        members: The versions of the members that answer, or why they are unknown. None without a certificate.
        is_rollback: What CloudFormation reports, or None if the stack's status is unknown.
    """

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.members: list[str] | RecordError | None = [OLD] * 3
        self.is_rollback = None
        self.takes_snapshot = False
        self.findings, self.upgrade_test = Findings(keys=7), ""
        self._problems: list[str] = []
        monkeypatch.setattr("etcd_aws_cluster.aws.custom_resource.respond", self._respond)

    def _respond(self, _event: object, *, physical_id: str, problem: str, **attributes: str) -> None:
        self.upgrade_test = attributes["UpgradeTest"]
        assert physical_id == "Snapshot"
        self._problems.append(problem)

    def _versions(self) -> list[str] | None:
        if isinstance(self.members, RecordError):
            raise self.members
        return self.members

    def _take(self) -> None:
        if not self.takes_snapshot:
            raise EtcdError("the snapshot broke off")

    def _inspect(self, _snapshot):
        if isinstance(self.findings, Exception):
            raise self.findings
        return self.findings

    def problem(self, old: str, new: str, kind: str = "Update", more=({}, {}), **settings: object) -> str:
        """Return why a deployment fails; empty if it does not."""
        event: dict[str, Any] = {"RequestType": kind, "LogicalResourceId": "Snapshot"}
        for name, version in (("ResourceProperties", new), ("OldResourceProperties", old)):
            event[name] = {"On": ["Create", "Update"], "etcd_version": version}
        event["OldResourceProperties"] |= more[0]
        event["ResourceProperties"] |= more[1]
        calls = {"versions": self._versions, "take": self._take, "inspect": self._inspect}
        calls["is_rolling_back"] = lambda: self.is_rollback
        BeforeChange(settings=read_settings(**settings), is_older_template=str.__lt__, **calls).respond(event)
        return self._problems.pop()


@pytest.fixture
def deployment(monkeypatch: pytest.MonkeyPatch) -> Deployment:
    return Deployment(monkeypatch)


def test_an_upgrade_without_a_snapshot_fails_with_the_reason(deployment: Deployment) -> None:
    problem = deployment.problem(OLD, NEW)
    assert "no member is upgraded. Deploy again when `etcd-aws backup etcd` works" in problem
    assert problem.endswith("EtcdError: the snapshot broke off")
    deployment.members = RecordError("the record is not JSON")
    assert deployment.problem(OLD, NEW).endswith("RecordError: the record is not JSON")
    deployment.members, deployment.takes_snapshot = [OLD] * 3, True
    assert deployment.problem(OLD, NEW) == ""


@pytest.mark.parametrize(
    "members", [[OLD] * 3, [NEW, OLD, OLD], [NEW] * 3, [], RecordError("the record is not JSON")], ids=str
)
def test_a_rollback_from_an_upgrade_passes(deployment: Deployment, members: list[str] | RecordError) -> None:
    deployment.members = members
    assert deployment.problem(NEW, OLD) == ""


@pytest.mark.parametrize("members", [[NEW] * 3, [OLD, NEW, NEW], []], ids=str)
def test_a_rollback_from_a_downgrade_passes(deployment: Deployment, members: list[str]) -> None:
    deployment.members = members
    assert deployment.problem(OLD, NEW) == ""


def test_a_request_that_upgrades_no_members_passes(deployment: Deployment) -> None:
    assert deployment.problem(OLD, NEW, kind="Create") == ""
    assert deployment.problem(OLD, NEW, group_is_attached=True) == "", "the stack installs no etcd there"
    deployment.members = []
    assert deployment.problem(OLD, NEW) == "", "the group has size 0, or never had a cluster"


def test_an_etcd_that_cannot_serve_the_snapshot_stops_the_upgrade_and_not_its_rollback(deployment):
    deployment.takes_snapshot = True
    assert deployment.problem(OLD, NEW) == ""
    assert deployment.upgrade_test == "passed: the new etcd started on a snapshot with 7 keys"

    deployment.findings = Findings(problem="etcd finds 6 keys in it, and its file has 7")
    assert "no member is upgraded: etcd finds 6 keys" in deployment.problem(OLD, NEW)

    deployment.findings = AssertionError("a rollback must not wait for the test")
    assert deployment.problem(NEW, OLD) == ""


@pytest.mark.parametrize("findings", [Findings(skipped=["no archive"]), RecordError("no archive")], ids=str)
def test_an_upgrade_test_that_cannot_run_is_reported_and_does_not_block_the_upgrade(deployment, findings):
    deployment.takes_snapshot, deployment.findings = True, findings
    assert deployment.problem(OLD, NEW) == ""
    assert deployment.upgrade_test == "skipped: no archive"


def test_only_a_maintenance_window_needs_the_snapshot_before_a_new_image(deployment):
    old, new = {"image": "ami-1", "template": "lt-1:1"}, {"image": "ami-2", "template": "lt-2:1"}
    assert "the snapshot broke off" in deployment.problem(OLD, OLD, more=(old, new))
    assert deployment.problem(OLD, OLD, more=(new, old)) == "", "a rollback"
    assert deployment.problem(OLD, OLD, more=(old, new | {"image": "ami-1"})) == ""
    assert deployment.problem(OLD, OLD, more=({"image": "ami-1"}, {"image": "ami-2"})) == ""


def test_an_upgrade_is_tested_if_the_certificate_arrives_just_in_time_for_the_snapshot(deployment):
    deployment.is_rollback = False
    deployment.members = None
    deployment.takes_snapshot = True

    assert deployment.problem(OLD, NEW) == ""
    assert deployment.upgrade_test.startswith("passed")
