"""The maintenance window: when an update is refused, and what the status says of it and of the image."""

from dataclasses import replace
from datetime import UTC, datetime
from unittest.mock import Mock

import pytest

from etcd_aws.client.status import parse_status
from etcd_aws.messages.patching import describe_patching
from etcd_aws_cluster.api.symptoms import FAILING_STARTS, FAULT_DESCRIPTIONS, Fault, Symptom
from etcd_aws_cluster.aws.images import oldest_image
from etcd_aws_cluster.controller.tasks.image_age import ImageAge
from etcd_aws_cluster.core.errors import AwsError
from etcd_aws_cluster.core.facts.model import EtcdAlarm
from etcd_aws_cluster.core.observation.diagnosis import diagnose
from etcd_aws_cluster.core.stored.record import FaultTimer
from etcd_aws_cluster.deployment import preflight
from etcd_aws_cluster.deployment.guard.window import is_image_update, window_problems
from etcd_aws_cluster.status.function import add_alarms
from etcd_aws_cluster.status.window import outcome, report_window
from tests.builders import NOW, a_member, a_record, a_view, iid, statuses_of
from tests.support.aws_stubs import SESSION, scripted
from tests.support.statuses import oldest_status

THREE = tuple(a_member(n) for n in (1, 2, 3))
RESTARTS = {iid(2): tuple(int(NOW) - 60 * n for n in range(FAILING_STARTS, 0, -1))}
SLOW_DISK = {iid(2): FaultTimer(Fault.SLOW_DISK, since=int(NOW) - 60, confirmed_at=int(NOW))}


def reporting(**fields):
    return a_view(statuses=[replace(status, **fields) for status in statuses_of(THREE)])


@pytest.mark.parametrize(
    ("view", "reason"),
    [
        (a_view(record=a_record(THREE, state="retired")), "the cluster is stopped"),
        (a_view(members=THREE[:2]), "only 2 of 3 members are healthy"),
        (a_view(silent=[3]), "only 2 of 3 members are healthy"),
        (a_view(silent=[2, 3]), "no quorum is confirmed"),
        (reporting(members=None, symptom=Symptom.NO_LEADER), "the cluster has no quorum"),
        (reporting(symptom=Symptom.SLOW), "only 0 of 3 members are healthy"),
        (reporting(is_stalled=True), "the cluster commits no writes"),
        (reporting(alarms=frozenset({EtcdAlarm(1, "NOSPACE")})), "an alarm of etcd blocks writes"),
        (a_view(record=replace(a_record(THREE), starts=RESTARTS)), "etcd keeps restarting on i-02"),
        (a_view(record=replace(a_record(THREE), faults=SLOW_DISK)), f"i-02 {FAULT_DESCRIPTIONS[Fault.SLOW_DISK]}"),
    ],
)
def test_a_stopped_or_unhealthy_cluster_is_not_patched_but_may_roll_back(view, reason):
    assert reason in next(window_problems(3, diagnose(view), lambda: False))
    assert not list(window_problems(3, diagnose(view), lambda: True))
    assert not list(window_problems(3, diagnose(a_view()), lambda: False))


def test_a_deployment_that_changes_more_than_the_image_is_not_a_window_update():
    old = {"Image": "ami-1", "LaunchTemplate": "lt-1:1", "Content": "a", "Size": "3"}
    new = old | {"Image": "ami-2", "LaunchTemplate": "lt-2:1"}
    assert is_image_update(new, old)
    assert not is_image_update(new | {"Content": "b"}, old)
    assert not is_image_update(old | {"Size": "5"}, old)


@pytest.mark.parametrize(("stack", "is_refused"), [({}, True), ({"RoleARN": "arn"}, False)])
def test_a_window_needs_a_service_role(monkeypatch, stack, is_refused):
    cloudformation = Mock(describe_stacks=lambda **_: {"Stacks": [stack]})
    monkeypatch.setattr(preflight, "shared_session", lambda: Mock(client=lambda _: cloudformation))
    monkeypatch.setattr("etcd_aws_cluster.aws.custom_resource.respond", respond := Mock())
    event = {
        "RequestType": "Create",
        "StackId": "",
        "LogicalResourceId": "",
        "ResourceProperties": {"NeedsRole": "true"},
    }
    preflight.handle(event, None)
    assert ("service role" in respond.call_args.kwargs["problem"]) == is_refused


def events(*lines):
    for second, (resource, status) in enumerate(map(str.split, lines)):
        when = {"Timestamp": datetime.fromtimestamp(second, UTC), "ResourceStatusReason": f"because of {resource}"}
        yield {"StackName": "stack", "LogicalResourceId": resource, "ResourceStatus": status, **when}


def test_the_result_comes_from_the_update_that_began_in_the_window():
    begin, done = "stack UPDATE_IN_PROGRESS", "stack UPDATE_COMPLETE"
    failed = (begin, "Guard UPDATE_FAILED", "Other UPDATE_FAILED", "stack UPDATE_ROLLBACK_COMPLETE")
    assert outcome(events("Group UPDATE_FAILED", done), until=9) == ("unchanged", "")
    assert outcome(events(begin, "Guard UPDATE_COMPLETE"), until=9) == ("updating", "")
    assert outcome(events(begin, done, *failed), until=1) == ("updated", "")
    assert outcome(events(*failed, begin, done), until=1) == ("failed", "because of Guard")


@pytest.mark.parametrize(
    ("now", "start", "last", "following"),
    [
        ("2027-03-27T12:00Z", 180, "2027-03-21T02:00", "2027-03-28T01:00"),  # summer time begins
        ("2027-03-27T12:00Z", 150, "2027-03-21T01:30", "2027-04-04T00:30"),  # 2:30 does not exist on that day
        ("2027-03-28T01:00Z", 180, "2027-03-28T01:00", "2027-04-04T01:00"),
    ],
)
def test_the_next_window_is_known_even_if_cloudformation_does_not_respond(now, start, last, following):
    stacks = SESSION.client("cloudformation")
    with scripted(stacks) as script:
        script.add_client_error("describe_stack_events", "AccessDenied")
        report = report_window(stacks, "stack", f"Europe/Berlin {start}", datetime.fromisoformat(now).timestamp())
    assert (report["last_at"][:16], report["next_at"][:16], report["result"]) == (last, following, None)
    lines = [line.plain for line in describe_patching(parse_status(oldest_status(maintenance_window=report)))]
    assert "the result is unknown" in lines[1]


@pytest.mark.parametrize(
    ("running", "newest", "expected"),
    [
        (["ami-1", "ami-2"], "ami-2", ("ami-1", "ami-2")),
        (["ami-2"], "ami-2", ("ami-2", "")),
        (["ami-2"], "ami-1", ("ami-2", "")),
        (["ami-gone"], "ami-2", ("ami-gone", "ami-2")),
    ],
)
def test_the_oldest_image_is_compared_with_the_publishers(running, newest, expected):
    ec2, ssm = SESSION.client("ec2"), SESSION.client("ssm")
    images = [{"ImageId": f"ami-{month}", "CreationDate": f"2026-0{month}-01T00:00:00.000Z"} for month in (1, 2)]
    with scripted(ec2) as script, scripted(ssm) as parameters:
        script.add_response(
            "describe_instances", {"Reservations": [{"Instances": [{"ImageId": each} for each in running]}]}
        )
        parameters.add_response("get_parameters", {"Parameters": [{"Value": newest}]})
        script.add_response("describe_images", {"Images": images})
        found = oldest_image(ec2, ssm, ["i-1"], "/aws/service/newest")
    assert (found["id"], found["newer"]) == expected


def test_the_reminder_never_makes_a_cluster_unhealthy():
    telemetry, read = Mock(), Mock(side_effect=AwsError("denied"))
    task = ImageAge(telemetry, read)
    for now in (0, 60):
        task.run(Mock(observed_at=now, group=Mock(instances=[Mock()])))
    assert (read.call_count, telemetry.mock_calls) == (1, [])
    assert add_alarms({"well": True, "alarms": []}, ["Outdated"])["well"]
