"""The simulated Auto Scaling's events, and the wire format of its requests and responses."""

from typing import Any
from xml.etree import ElementTree as ET

import botocore.parsers
import pytest
from botocore.loaders import Loader
from botocore.model import ServiceModel

from lab.local_aws.journal import Journal
from lab.local_aws.simulator import Post
from lab.local_aws.wire import QueryProtocol
from tests.lab.simulated import GROUP, LAUNCH_HOOK, RETAIN, START, TERMINATE_HOOK, SimulatedGroup

HOOKS = (LAUNCH_HOOK, TERMINATE_HOOK)
PROTOCOL = QueryProtocol("autoscaling")


def test_an_event_has_what_the_controllers_rule_matches(simulated: SimulatedGroup) -> None:
    simulated.create_in_service(size=1, hooks=HOOKS)
    simulated.call("SetDesiredCapacity", DesiredCapacity=0)
    simulated.pass_time(1)
    assert [(e["source"], e["detail-type"], e["detail"]["AutoScalingGroupName"]) for e in simulated.outbox.events] == [
        ("aws.autoscaling", f"EC2 Instance-{verb} Lifecycle Action", GROUP) for verb in ("launch", "terminate")
    ]


def parsed(operation: str, body: bytes) -> dict[str, Any]:
    """An answer, as boto3 would read it."""
    model = ServiceModel(Loader().load_service_model("autoscaling", "service-2"), "autoscaling")
    parser: Any = botocore.parsers.create_parser("query")
    answer: dict[str, Any] = parser.parse(
        {"status_code": 200, "headers": {}, "body": body}, model.operation_model(operation).output_shape
    )
    return answer


def test_a_group_is_described_as_boto3_expects_it(simulated: SimulatedGroup) -> None:
    simulated.create_in_service(size=1, hooks=HOOKS, InstanceLifecyclePolicy=RETAIN)
    simulated.call("PutWarmPool", MinSize=0, MaxGroupPreparedCapacity=0)
    answer = simulated.call("DescribeAutoScalingGroups", None)
    (group,) = parsed("DescribeAutoScalingGroups", PROTOCOL.answer("DescribeAutoScalingGroups", answer, "r-1"))[
        "AutoScalingGroups"
    ]
    assert group["CreatedTime"].timestamp() == START
    assert group["InstanceLifecyclePolicy"] == RETAIN
    assert group["WarmPoolConfiguration"] == {"MinSize": 0, "PoolState": "Stopped", "MaxGroupPreparedCapacity": 0}
    assert "Status" not in group
    assert group["Instances"] == [
        {
            "InstanceId": "i-0001",
            "InstanceType": "t4g.micro",
            "AvailabilityZone": "us-east-1a",
            "LifecycleState": "InService",
            "HealthStatus": "Healthy",
            "LaunchTemplate": {"LaunchTemplateId": "lt-1", "LaunchTemplateName": "etcd", "Version": "1"},
            "ImageId": "ami-1",
            "ProtectedFromScaleIn": False,
        }
    ]


def test_a_response_has_only_fields_that_aws_knows() -> None:
    body = PROTOCOL.answer("DescribeAutoScalingGroups", {"AutoScalingGroups": [{"_secret": 1, "MinSize": 2}]}, "r-1")
    assert b"secret" not in body
    assert b"<MinSize>2</MinSize>" in body


def test_an_error_has_the_format_of_the_query_protocol() -> None:
    root = ET.fromstring(PROTOCOL.error("ValidationError", "no <such> thing", "r-1"))  # noqa: S314
    space = "{http://autoscaling.amazonaws.com/doc/2011-01-01/}"
    error = root.find(f"{space}Error")
    assert error is not None
    assert [(part.tag.removeprefix(space), part.text) for part in error] == [
        ("Type", "Sender"),
        ("Code", "ValidationError"),
        ("Message", "no <such> thing"),
    ]


def test_a_request_is_read_with_its_types_lists_and_structures() -> None:
    request = PROTOCOL.read(
        "CreateAutoScalingGroup",
        {
            "AutoScalingGroupName": "etcd",
            "MinSize": "1",
            "MaxSize": "3",
            "NewInstancesProtectedFromScaleIn": "true",
            "LifecycleHookSpecificationList.member.1.LifecycleHookName": "a",
            "LifecycleHookSpecificationList.member.1.LifecycleTransition": "autoscaling:EC2_INSTANCE_LAUNCHING",
            "InstanceLifecyclePolicy.RetentionTriggers.TerminateHookAbandon": "retain",
            "Action": "CreateAutoScalingGroup",
        },
    )
    assert request == {
        "AutoScalingGroupName": "etcd",
        "MinSize": 1,
        "MaxSize": 3,
        "NewInstancesProtectedFromScaleIn": True,
        "LifecycleHookSpecificationList": [
            {"LifecycleHookName": "a", "LifecycleTransition": "autoscaling:EC2_INSTANCE_LAUNCHING"}
        ],
        "InstanceLifecyclePolicy": RETAIN,
    }


def test_a_missing_field_is_named() -> None:
    with pytest.raises(KeyError, match="LifecycleHookName"):
        PROTOCOL.read("PutLifecycleHook", {"AutoScalingGroupName": "etcd"})


def test_strings_from_a_template_are_converted_to_the_types_of_the_api() -> None:
    typed = PROTOCOL.typed("UpdateAutoScalingGroup", {"MinSize": "3", "Nothing": 1, "AutoScalingGroupName": "etcd"})
    assert typed == {"MinSize": 3, "AutoScalingGroupName": "etcd"}


def test_tags_are_found_by_exact_filters(simulated: SimulatedGroup) -> None:
    simulated.create(size=0, Tags=[{"Key": "Name", "Value": "blue", "PropagateAtLaunch": True}])
    simulated.call("CreateOrUpdateTags", None, Tags=[{"ResourceId": GROUP, "Key": "Team", "Value": "blue"}])
    filters = [{"Name": "key", "Values": ["Name"]}, {"Name": "value", "Values": ["blue"]}]
    assert [tag["Key"] for tag in simulated.call("DescribeTags", None, Filters=filters)["Tags"]] == ["Name"]
    assert simulated.call("DescribeTags", None, Filters=[{"Name": "value", "Values": ["blu"]}]) == {"Tags": []}


@pytest.mark.parametrize(
    ("faults", "arrived"), [({}, ["a", "b"]), ({"drop": 1}, ["b"]), ({"duplicate": 1}, ["a", "a", "b"])]
)
def test_events_are_dropped_or_duplicated_on_request(faults: dict[str, int], arrived: list[str]) -> None:
    sent: list[dict[str, object]] = []
    post = Post(put_event=sent.append, journal=Journal())
    post.drop, post.duplicate = faults.get("drop", 0), faults.get("duplicate", 0)
    for name in ("a", "b"):
        post.event({"detail": name})
    post.flush()
    assert [event["detail"] for event in sent] == arrived


def test_a_delayed_event_is_held_back_and_not_lost() -> None:
    sent: list[dict[str, object]] = []
    post = Post(put_event=sent.append, journal=Journal())
    post.delay_s = 3600
    post.event({"detail": "a"})
    post.flush()
    assert not sent
    post.delay_s = 0
    post.flush()
    assert sent == [{"detail": "a"}]


def test_the_journal_returns_the_entries_after_a_sequence_number() -> None:
    journal = Journal()
    for name in ("a", "b", "c"):
        journal.add({"to": name})
    assert [(each["seq"], each["to"]) for each in journal.after(1, 0)] == [(2, "b"), (3, "c")]
