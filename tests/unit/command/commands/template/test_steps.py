"""Whichever call of ``etcd-aws template`` fails, the command does not blame the user, and creates nothing twice.

Also tests etcd_aws/commands/template/command.py.
"""

import json
import math
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from etcd_aws.__main__ import main
from tests.fakes.fake_clock import FakeClock
from tests.fakes.fake_session import CallFailure, FakeSession, aws_error

DEPLOYED_TEMPLATE = {"Description": "(etcd-aws-cluster)", "Parameters": {}, "Resources": {}}
NEW_TEMPLATE = DEPLOYED_TEMPLATE | {"Resources": {"Status": {"Type": "AWS::Lambda::Function"}}}
CHANGE = {"Action": "Add", "ResourceType": "AWS::Lambda::Function", "LogicalResourceId": "Status"}


class Account:
    """A repeated creation gets the response that the API reference gives, and a change set takes some time.

    Attributes:
        late_reads: The number of reads that do not find a bucket or a change set after its creation.
        pending_reads: The number of reads that find the change set unfinished.
    """

    def __init__(self, *, has_stack, late_reads=0, pending_reads=2):
        self.has_stack = has_stack
        self.has_bucket = has_stack
        self.late_reads = late_reads
        self.pending_reads = pending_reads
        self.stack_status = "CREATE_COMPLETE"
        self.keys = set()
        self.change_sets = set()

    def respond(self, model, request):
        self._hide_new_resource(model.name)
        match model.name:
            case "HeadBucket" if not self.has_bucket:
                raise aws_error("404", 404)
            case "CreateBucket" if self.has_bucket:
                raise aws_error("BucketAlreadyOwnedByYou", 409)
            case "CreateBucket":
                self.has_bucket = True
            case "GetBucketLifecycleConfiguration":
                raise aws_error("NoSuchLifecycleConfiguration", 404)
            case "GetObject":
                raise aws_error("NoSuchKey", 404)
            case "PutObject":
                self.keys.add(request["Key"])
            case "DescribeStacks" if not self.has_stack:
                raise aws_error("ValidationError", 400, "Stack with id etcd-aws-cluster-orders does not exist")
            case "CreateChangeSet":
                self._create_change_set(request["ChangeSetName"])
            case "DescribeChangeSet" if self.pending_reads:
                self.pending_reads -= 1
                return {"Status": "CREATE_PENDING" if self.pending_reads else "CREATE_IN_PROGRESS"}

        return {
            "DescribeAutoScalingGroups": {"AutoScalingGroups": []},
            "DescribeAvailabilityZones": {"AvailabilityZones": []},
            "DescribeChangeSet": {"Status": "CREATE_COMPLETE", "Changes": [{"ResourceChange": CHANGE}]},
            "DescribeRouteTables": {"RouteTables": []},
            "DescribeStacks": {"Stacks": [{"StackStatus": self.stack_status}]},
            "DescribeSubnets": {"Subnets": []},
            "DescribeVpcs": {"Vpcs": [{"OwnerId": "111122223333"}]},
            "GetCallerIdentity": {"Account": "111122223333"},
            "GetParameters": {"Parameters": [{"Value": "ami-1"}]},
            "GetTemplate": {"TemplateBody": json.dumps(DEPLOYED_TEMPLATE)},
        }.get(model.name, {})

    def _hide_new_resource(self, operation):
        is_bucket_new = self.has_bucket and not self.has_stack
        codes = {"DescribeChangeSet": "ChangeSetNotFound"}
        if is_bucket_new:
            codes |= {"HeadBucket": "404", "GetObject": "NoSuchBucket"}
        if self.late_reads and operation in codes:
            self.late_reads -= 1
            raise aws_error(codes[operation], 404)

    def _create_change_set(self, name):
        if name in self.change_sets:
            raise aws_error("AlreadyExistsException", 400)
        self.change_sets.add(name)


def synthesize(_settings_file, place, lookups, _folder):
    """Make each lookup that CDK can request, without the seconds that CDK needs."""
    for provider in ("ssm", "availability-zones", "vpc-provider"):
        lookups.look_up(provider, {"parameterName": "/image", "region": place.region})
    return SimpleNamespace(template=NEW_TEMPLATE, files={"agent": Path("etcd.json")}, warnings=[])


@pytest.fixture
def template(monkeypatch, tmp_path, capsys):
    """Run the command in a session. Return its exit code and its output."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("time.sleep", lambda _: None)
    monkeypatch.setattr("etcd_aws.commands.template.steps._prepare_cdk", lambda: None)
    monkeypatch.setitem(sys.modules, "etcd_aws.commands.template.synth", SimpleNamespace(synthesize=synthesize))
    Path("etcd.json").write_text("{}")

    def run(session):
        Path("orders.template.json").unlink(missing_ok=True)
        monkeypatch.setattr("boto3.session.Session", lambda **_: session)
        return main(["template", "orders"], FakeClock(0)), capsys.readouterr()

    return run


@pytest.mark.sweep
@pytest.mark.parametrize("has_stack", [False, True], ids=["creation", "update"])
def test_one_fault_changes_nothing_and_a_lasting_one_is_reported_as_it_is(template, has_stack):
    reliable_account = Account(has_stack=has_stack)
    session = FakeSession(reliable_account.respond)
    _, expected_output = template(session)

    for call in session.possible_faults():
        account = Account(has_stack=has_stack)
        exit_code, output = template(FakeSession(account.respond, call))

        if exit_code == 2 and call.failure is CallFailure.ALWAYS:
            assert call.operation != "DescribeChangeSet", "a failed poll must not end the wait"
            assert "An error occurred (InternalFailure)" in output.err, call
            assert "--bucket" not in output.err, call
            assert not Path("orders.template.json").exists(), call
        else:
            assert (exit_code, output.out) == (0, expected_output.out), call
            assert account.keys == reliable_account.keys, call
            assert len(account.change_sets) == len(reliable_account.change_sets), call


@pytest.mark.parametrize("has_stack", [False, True], ids=["bucket", "change set"])
def test_late_reads_of_a_new_resource_change_nothing(template, has_stack):
    _, expected_output = template(FakeSession(Account(has_stack=has_stack).respond))
    account = Account(has_stack=has_stack, late_reads=2)

    exit_code, output = template(FakeSession(account.respond))

    assert (exit_code, output.out) == (0, expected_output.out)
    assert account.late_reads == 0


def test_a_slow_change_set_is_not_called_failed(template):
    exit_code, output = template(FakeSession(Account(has_stack=True, pending_reads=math.inf).respond))

    assert exit_code == 2
    assert "is still creating the change set" in output.err


@pytest.mark.parametrize(
    ("status", "lacks_rollback"),
    [
        ("CREATE_FAILED", True),
        ("UPDATE_FAILED", True),
        ("UPDATE_IN_PROGRESS", False),
        ("UPDATE_ROLLBACK_FAILED", False),
        ("DELETE_FAILED", False),
    ],
)
def test_only_a_failure_without_a_rollback_gets_its_runbook_section(template, status, lacks_rollback):
    account = Account(has_stack=True)
    account.stack_status = status

    exit_code, output = template(FakeSession(account.respond))

    assert exit_code == 0
    assert ("etcd-aws explain a-deployment-failed-without-a-rollback" in output.out) is lacks_rollback
    assert ("Run this again later" in output.out) is not lacks_rollback
    assert Path("orders.template.json").exists()


def test_a_denied_bucket_is_refused_before_anything_is_uploaded(template):
    account = Account(has_stack=True)

    def deny_the_bucket(model, request):
        if model.name == "HeadBucket":
            raise aws_error("403", 403)
        return account.respond(model, request)

    exit_code, output = template(FakeSession(deny_the_bucket))

    assert exit_code == 2
    assert "expected a bucket that you may list" in output.err
    assert not account.keys


def test_code_that_the_bucket_has_is_neither_built_nor_uploaded(template, monkeypatch):
    uploaded, new = (f"etcd-aws-cluster/{digit * 64}.zip" for digit in "01")
    account = Account(has_stack=True)
    built = []

    def respond(model, request):
        return {"Contents": [{"Key": uploaded}]} if model.name == "ListObjectsV2" else account.respond(model, request)

    def build_missing_folders(_settings_file, _place, _lookups, folder):
        files = {key: folder / f"asset.{Path(key).stem}" for key in (uploaded, new)}
        for key, path in files.items():
            if not path.exists():
                path.mkdir()
                built.append(key)
        return SimpleNamespace(template=NEW_TEMPLATE, files=files, warnings=[])

    monkeypatch.setattr(sys.modules["etcd_aws.commands.template.synth"], "synthesize", build_missing_folders)

    assert template(FakeSession(respond))[0] == 0
    assert built == [new]
    assert account.keys & {uploaded, new} == {new}
