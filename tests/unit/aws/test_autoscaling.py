"""The calls to Auto Scaling and EC2, and how their responses are interpreted.

Also tests lambda_src/etcd_aws_cluster/aws/errors.py.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from unittest.mock import Mock

import pytest
from botocore.config import Config
from botocore.exceptions import ClientError, ConnectTimeoutError
from botocore.stub import Stubber

from etcd_aws_cluster.aws.autoscaling import AutoScalingInstanceGroup
from etcd_aws_cluster.core.errors import AwsError, GroupGoneError
from etcd_aws_cluster.core.facts.model import Ec2State, Instance, InstanceId, Lifecycle, Result, Transition
from tests.fakes.fake_clock import FakeClock
from tests.fakes.fake_group import FakeGroup
from tests.support.aws_stubs import SESSION, asg, asg_instance, ec2, ec2_instance, scripted

AUTOSCALING, EC2 = SESSION.client("autoscaling"), SESSION.client("ec2")
A, B, C = InstanceId("i-0a"), InstanceId("i-0b"), InstanceId("i-0c")
BY_NAME = {"AutoScalingGroupNames": ["etcd"]}
NONE_ACTIVE = "No active Lifecycle Action found with instance ID i-0a"


@dataclass
class Aws:
    """The adapter under test and the scripts of its two clients."""

    group: AutoScalingInstanceGroup
    autoscaling: Stubber
    ec2: Stubber

    def answers(self, described: dict[str, object], *ec2_instances: dict[str, object], asked: list[str]) -> None:
        """Script one read without warm pool."""
        self.autoscaling.add_response("describe_auto_scaling_groups", described, BY_NAME)
        self.ec2.add_response("describe_instances", ec2(*ec2_instances), by_id(*asked))

    def one_instance(self, raw: dict[str, object], *known: dict[str, object]) -> Instance:
        """Read a group of one instance."""
        self.answers(asg(raw), *known, asked=[A])
        (instance,) = self.group.read(()).instances
        return instance


@pytest.fixture
def aws() -> Iterator[Aws]:
    group = AutoScalingInstanceGroup(
        autoscaling=AUTOSCALING,
        ec2=EC2,
        name="etcd",
        hook_names={Transition.LAUNCHING: "etcd-launch", Transition.TERMINATING: "etcd-terminate"},
    )
    with scripted(AUTOSCALING) as scripted_autoscaling, scripted(EC2) as scripted_ec2:
        yield Aws(group, scripted_autoscaling, scripted_ec2)


def by_id(*instance_ids: str) -> dict[str, object]:
    return {"InstanceIds": list(instance_ids)}


def test_a_settled_group_is_read_with_two_calls_oldest_instance_first(aws: Aws) -> None:
    aws.answers(
        asg(asg_instance(A, "Pending:Wait"), asg_instance(B)),
        ec2_instance(A, "10.0.0.5", minute=7),
        ec2_instance(B, "10.0.0.4", minute=3),
        asked=[A, B],
    )

    group = aws.group.read(())

    assert group.arn.endswith(":autoScalingGroupName/etcd")
    assert group.desired == 3
    assert not group.is_deleting
    assert group.instances == (
        Instance(
            instance_id=B,
            lifecycle=Lifecycle.IN_SERVICE,
            lifecycle_raw="InService",
            ec2_state=Ec2State.RUNNING,
            private_ip="10.0.0.4",
            launched_at=datetime(2024, 1, 1, 0, 3, tzinfo=UTC).timestamp(),
            launch_template="lt-1:1",
            zone="eu-west-1a",
            instance_type="t3.small",
        ),
        Instance(
            instance_id=A,
            lifecycle=Lifecycle.PENDING_WAIT,
            lifecycle_raw="Pending:Wait",
            ec2_state=Ec2State.RUNNING,
            private_ip="10.0.0.5",
            launched_at=datetime(2024, 1, 1, 0, 7, tzinfo=UTC).timestamp(),
            launch_template="lt-1:1",
            zone="eu-west-1a",
            instance_type="t3.small",
        ),
    )


def test_an_empty_group_takes_one_call(aws: Aws) -> None:
    aws.autoscaling.add_response("describe_auto_scaling_groups", asg(DesiredCapacity=0), BY_NAME)

    assert aws.group.read(()).instances == ()


def test_unlisted_instances_are_described_in_the_same_call(aws: Aws) -> None:
    aws.answers(
        asg(asg_instance(A)),
        ec2_instance(A, "10.0.0.4"),
        ec2_instance(B, None, "terminated"),
        asked=[A, B, C],
    )

    group = aws.group.read([B, A, C])

    assert group.elsewhere == {B: Ec2State.TERMINATED, C: Ec2State.ABSENT}
    assert group.ec2_state(A) is Ec2State.RUNNING


def test_an_instance_that_ec2_does_not_show_is_absent_has_no_address_and_sorts_last(aws: Aws) -> None:
    aws.answers(asg(asg_instance(A, "Pending"), asg_instance(B)), ec2_instance(B, "10.0.0.4"), asked=[A, B])

    group = aws.group.read(())

    assert [i.instance_id for i in group.instances] == [B, A]
    absent = group.find(A)
    assert absent
    assert (absent.ec2_state, absent.private_ip) == (Ec2State.ABSENT, None)


def test_an_unrecognized_ec2_state_is_reported_as_unknown(aws: Aws) -> None:
    instance = aws.one_instance(asg_instance(A), ec2_instance(A, "10.0.0.4", "levitating"))

    assert instance.ec2_state is Ec2State.UNKNOWN


@pytest.mark.parametrize(("word", "is_healthy"), [("Healthy", True), ("HEALTHY", True), ("Unhealthy", False)])
def test_the_health_status_of_the_group_is_read(aws: Aws, word: str, is_healthy: bool) -> None:  # noqa: FBT001
    instance = aws.one_instance(asg_instance(A, health=word), ec2_instance(A, "10.0.0.4"))

    assert instance.is_healthy_in_group is is_healthy


def test_all_pages_of_a_warm_pool_are_read(aws: Aws) -> None:
    described = asg(asg_instance(A), WarmPoolConfiguration={"MinSize": 2, "PoolState": "Stopped"})
    aws.autoscaling.add_response("describe_auto_scaling_groups", described, BY_NAME)
    aws.autoscaling.add_response(
        "describe_warm_pool",
        {"Instances": [asg_instance(B, "Warmed:Pending:Wait")], "NextToken": "more"},
        {"AutoScalingGroupName": "etcd"},
    )
    aws.autoscaling.add_response(
        "describe_warm_pool",
        {"Instances": [asg_instance(C, "Warmed:Stopped")]},
        {"AutoScalingGroupName": "etcd", "NextToken": "more"},
    )
    known = [ec2_instance(i, f"10.0.0.{n}", minute=n) for n, i in enumerate((A, B, C), start=4)]
    aws.ec2.add_response("describe_instances", ec2(*known), by_id(A, B, C))

    group = aws.group.read(())

    assert [i.lifecycle for i in group.instances] == [
        Lifecycle.IN_SERVICE,
        Lifecycle.WARMED_PENDING_WAIT,
        Lifecycle.WARMED_OTHER,
    ]


def test_the_groups_state_wins_for_an_instance_that_is_leaving_the_warm_pool(aws: Aws) -> None:
    described = asg(asg_instance(A, "Pending:Wait"), WarmPoolConfiguration={"MinSize": 1})
    aws.autoscaling.add_response("describe_auto_scaling_groups", described, BY_NAME)
    aws.autoscaling.add_response("describe_warm_pool", {"Instances": [asg_instance(A, "Warmed:Stopped")]})
    aws.ec2.add_response("describe_instances", ec2(ec2_instance(A, "10.0.0.4")), by_id(A))

    assert [i.lifecycle for i in aws.group.read(()).instances] == [Lifecycle.PENDING_WAIT]


@pytest.mark.parametrize(
    ("code", "message", "unknown"),
    [
        ("InvalidInstanceID.NotFound", "The instance ID 'i-0b' does not exist", {B}),
        ("InvalidInstanceID.NotFound", "The instance IDs 'i-0b, i-0c' do not exist", {B, C}),
        ("InvalidInstanceID.NotFound", "The instance IDs 'i-0a, i-0b, i-0c' do not exist", {A, B, C}),
        ("InvalidInstanceID.Malformed", 'Invalid id: "i-0c"', {C}),
    ],
)
def test_ids_that_ec2_does_not_know_are_left_out_of_the_next_call(
    aws: Aws, code: str, message: str, unknown: set[InstanceId]
) -> None:
    described = asg(*map(asg_instance, (A, B, C)))
    aws.autoscaling.add_response("describe_auto_scaling_groups", described, BY_NAME)
    aws.ec2.add_client_error("describe_instances", code, message, expected_params=by_id(A, B, C))
    if known := sorted({A, B, C} - unknown):
        aws.ec2.add_response("describe_instances", ec2(*(ec2_instance(i, "10.0.0.4") for i in known)), by_id(*known))

    group = aws.group.read(())

    assert {i.instance_id for i in group.instances if i.ec2_state is Ec2State.ABSENT} == unknown
    assert not group.errors


def test_in_a_disrupted_zone_instances_are_unknown_and_others_are_described(monkeypatch: pytest.MonkeyPatch) -> None:
    group = FakeGroup(FakeClock(), desired=3)
    group.advance()
    calls = Mock(side_effect=group.instances.describe_instances)
    monkeypatch.setattr(group.instances, "describe_instances", calls)

    def read() -> tuple[list[Ec2State], int, int]:
        calls.reset_mock()
        found = group.read([InstanceId("i-0aff")])  # EC2 does not know it
        assert found.elsewhere == {InstanceId("i-0aff"): Ec2State.ABSENT}
        return [i.ec2_state for i in found.instances], len(found.errors), calls.call_count

    running, unknown = Ec2State.RUNNING, Ec2State.UNKNOWN
    assert read() == ([running, running, running], 0, 2)
    group.instances.disrupted = {group.instances[group.held(Transition.LAUNCHING)[0]].zone}
    assert read() == ([running, running, unknown], 1, 6), "it was asked in one call first"
    assert read() == ([running, running, unknown], 1, 4)
    group.instances.disrupted = set()
    assert read() == ([running, running, running], 0, 4)
    assert read() == ([running, running, running], 0, 2)


def test_a_group_that_is_being_deleted_is_reported_as_deleting(aws: Aws) -> None:
    described = asg(DesiredCapacity=0, Status="Delete in progress")
    aws.autoscaling.add_response("describe_auto_scaling_groups", described, BY_NAME)

    assert aws.group.read(()).is_deleting


def test_a_missing_group_raises_group_gone_error(aws: Aws) -> None:
    aws.autoscaling.add_response("describe_auto_scaling_groups", {"AutoScalingGroups": []}, BY_NAME)

    with pytest.raises(GroupGoneError, match="there is no Auto Scaling group named 'etcd'"):
        aws.group.read(())


def test_an_error_names_the_call_and_the_code(aws: Aws) -> None:
    aws.autoscaling.add_client_error("describe_auto_scaling_groups", "Throttling", "Rate exceeded")

    with pytest.raises(AwsError) as raised:
        aws.group.read(())

    assert str(raised.value) == "DescribeAutoScalingGroups for etcd failed: Throttling: Rate exceeded"
    assert isinstance(raised.value.__cause__, ClientError)


@pytest.mark.parametrize("code", ["RequestLimitExceeded", "UnauthorizedOperation", "InternalError"])
def test_a_failed_call_to_ec2_is_an_error(aws: Aws, code: str) -> None:
    aws.autoscaling.add_response("describe_auto_scaling_groups", asg(asg_instance(A)), BY_NAME)
    aws.ec2.add_client_error("describe_instances", code, "no")

    with pytest.raises(AwsError, match=rf"^DescribeInstances for i-0a failed: {code}: no$"):
        aws.group.read(())


def test_a_call_without_a_response_is_an_error() -> None:
    autoscaling = SESSION.client("autoscaling", config=Config(retries={"total_max_attempts": 1}))

    def time_out(**_: object) -> None:
        raise ConnectTimeoutError(endpoint_url="https://autoscaling.example")

    autoscaling.meta.events.register("before-send.autoscaling.*", time_out)
    group = AutoScalingInstanceGroup(autoscaling=autoscaling, ec2=EC2, name="etcd", hook_names={})

    with pytest.raises(AwsError, match=r"^DescribeAutoScalingGroups for etcd failed: ConnectTimeoutError: "):
        group.read(())


@pytest.mark.parametrize(
    ("transition", "hook"), [(Transition.LAUNCHING, "etcd-launch"), (Transition.TERMINATING, "etcd-terminate")]
)
@pytest.mark.parametrize("result", Result)
def test_a_lifecycle_action_is_completed_by_hook_and_instance(
    aws: Aws, transition: Transition, hook: str, result: Result
) -> None:
    expected = {
        "AutoScalingGroupName": "etcd",
        "LifecycleHookName": hook,
        "InstanceId": A,
        "LifecycleActionResult": result.value,
    }
    aws.autoscaling.add_response("complete_lifecycle_action", {}, expected)

    aws.group.complete(A, transition, result)


def test_lifecycle_actions_are_found_without_ec2(aws: Aws) -> None:
    listed = asg(
        asg_instance(A, "Pending:Wait"),
        asg_instance(B),
        asg_instance(C, "Terminating:Wait"),
        WarmPoolConfiguration={"MinSize": 0},
    )
    aws.autoscaling.add_response("describe_auto_scaling_groups", listed, BY_NAME)
    pool = {"Instances": [asg_instance("i-0d", "Warmed:Pending:Wait")]}
    aws.autoscaling.add_response("describe_warm_pool", pool, {"AutoScalingGroupName": "etcd"})

    launching, terminating = Transition
    expected = [("i-0d", launching), ("i-0d", terminating), (A, launching), (C, terminating)]
    assert aws.group.lifecycle_actions() == expected


def test_a_heartbeat_names_hook_and_instance(aws: Aws) -> None:
    expected = {"AutoScalingGroupName": "etcd", "LifecycleHookName": "etcd-terminate", "InstanceId": A}
    aws.autoscaling.add_response("record_lifecycle_action_heartbeat", {}, expected)

    aws.group.heartbeat(A, Transition.TERMINATING)


def test_calls_succeed_if_the_lifecycle_action_or_the_instance_is_already_gone(aws: Aws) -> None:
    gone = "Instance Id not found - No managed instance found for instance ID: i-0a"
    aws.autoscaling.add_client_error("complete_lifecycle_action", "ValidationError", NONE_ACTIVE)
    aws.autoscaling.add_client_error("record_lifecycle_action_heartbeat", "ValidationError", NONE_ACTIVE)
    aws.autoscaling.add_client_error("set_instance_health", "ValidationError", gone)

    aws.group.complete(A, Transition.LAUNCHING, Result.CONTINUE)
    aws.group.heartbeat(A, Transition.LAUNCHING)
    aws.group.mark_unhealthy(A)


@pytest.mark.parametrize(
    ("code", "message"),
    [
        ("ValidationError", "AutoScalingGroup name not found - AutoScalingGroup 'etcd' not found"),
        ("ResourceContention", NONE_ACTIVE),
        ("Throttling", "Rate exceeded"),
    ],
)
def test_other_errors_from_completing_a_lifecycle_action_are_raised(aws: Aws, code: str, message: str) -> None:
    aws.autoscaling.add_client_error("complete_lifecycle_action", code, message)

    with pytest.raises(AwsError, match=rf"^CompleteLifecycleAction for i-0a failed: {code}: "):
        aws.group.complete(A, Transition.LAUNCHING, Result.CONTINUE)


def test_an_instance_is_marked_unhealthy_whatever_its_grace_period(aws: Aws) -> None:
    expected = {"InstanceId": A, "HealthStatus": "Unhealthy", "ShouldRespectGracePeriod": False}
    aws.autoscaling.add_response("set_instance_health", {}, expected)

    aws.group.mark_unhealthy(A)


def test_other_errors_from_marking_an_instance_unhealthy_are_raised(aws: Aws) -> None:
    aws.autoscaling.add_client_error("set_instance_health", "AccessDenied", "not authorized")

    with pytest.raises(AwsError, match=r"^SetInstanceHealth for i-0a failed: AccessDenied: not authorized$"):
        aws.group.mark_unhealthy(A)


@pytest.mark.parametrize(
    ("instance_status", "system_status", "passes"),
    [("ok", "ok", True), ("initializing", "ok", False), ("ok", "impaired", False)],
)
def test_an_instance_passes_only_if_both_status_checks_pass(
    aws: Aws,
    instance_status: str,
    system_status: str,
    passes: bool,  # noqa: FBT001
) -> None:
    status = {
        "InstanceId": A,
        "InstanceStatus": {"Status": instance_status},
        "SystemStatus": {"Status": system_status},
    }
    aws.ec2.add_response("describe_instance_status", {"InstanceStatuses": [status]}, {"InstanceIds": [A]})

    assert aws.group.passes_status_checks(A) is passes


def test_status_checks_of_an_instance_that_does_not_run_do_not_pass(aws: Aws) -> None:
    aws.ec2.add_response("describe_instance_status", {"InstanceStatuses": []}, {"InstanceIds": [A]})

    assert not aws.group.passes_status_checks(A)


def test_status_checks_of_an_instance_that_ec2_does_not_know_do_not_pass(aws: Aws) -> None:
    aws.ec2.add_client_error("describe_instance_status", "InvalidInstanceID.NotFound", "no such instance")

    assert not aws.group.passes_status_checks(A)


def test_a_botocore_version_without_zone_ids_is_reported(aws: Aws) -> None:
    known = asg_instance(A) | {"AvailabilityZoneId": "euw1-az1"}
    for instance in (known, asg_instance(A)):
        aws.autoscaling.add_response("describe_auto_scaling_groups", asg(instance), BY_NAME)
    assert aws.group.instances_in("euw1-az1") == {A}
    with pytest.raises(AwsError, match="no zone IDs"):
        aws.group.instances_in("euw1-az1")


def test_suspended_processes_protection_refreshes_and_launch_errors_are_read() -> None:
    client = SESSION.client("autoscaling")
    group = AutoScalingInstanceGroup(autoscaling=client, ec2=SESSION.client("ec2"), name="etcd", hook_names={})
    began = datetime(2026, 12, 17, 3, tzinfo=UTC)
    refreshes = [
        {"Status": "InProgress", "StartTime": began, "PercentageComplete": 33, "StatusReason": "Waiting."},
        {"Status": "Successful", "StartTime": began},
    ]
    described = asg(
        asg_instance("i-1") | {"ProtectedFromScaleIn": True},
        asg_instance("i-2"),
        SuspendedProcesses=[{"ProcessName": "Launch", "SuspensionReason": "User suspended"}],
    )
    activities = [
        {
            "ActivityId": str(number),
            "AutoScalingGroupName": "etcd",
            "Cause": "At 2026-12-17T03:00:00Z an instance was started.",
            "StartTime": began,
            "Description": description,
            "StatusCode": code,
            "StatusMessage": message,
        }
        for number, (description, code, message) in enumerate(
            [
                ("Terminating EC2 instance: i-0", "Successful", "Done."),
                ("Launching a new EC2 instance", "Failed", "No capacity."),
                ("Launching a new EC2 instance: i-1", "Successful", "Done."),
            ]
        )
    ]
    with scripted(client) as stub:
        stub.add_response("describe_auto_scaling_groups", described)
        stub.add_response("describe_instance_refreshes", {"InstanceRefreshes": refreshes})
        stub.add_response("describe_scaling_activities", {"Activities": activities[:1], "NextToken": "2"})
        stub.add_response("describe_scaling_activities", {"Activities": activities[1:], "NextToken": "unread"})
        stub.add_response("describe_auto_scaling_groups", asg(Status="Delete in progress"))
        stub.add_response("describe_instance_refreshes", {"InstanceRefreshes": refreshes[1:]})
        stub.add_response("describe_scaling_activities", {"Activities": activities[2:]})
        assert group.interventions() == {
            "suspended": ["Launch"],
            "protected": ["i-1"],
            "is_deleting": False,
            "launch_error": "No capacity.",
            "launch_failed_at": "2026-12-17T03:00:00+00:00",
            "refresh": {
                "status": "InProgress",
                "percent": 33,
                "since": "2026-12-17T03:00:00+00:00",
                "reason": "Waiting.",
            },
            "failed_refresh": None,
            "created_at": "2024-01-01T00:00:00+00:00",
            "desired_capacity": 3,
        }
        assert group.interventions() == {
            "suspended": [],
            "protected": [],
            "is_deleting": True,
            "launch_error": "",
            "refresh": None,
            "failed_refresh": None,
            "created_at": "2024-01-01T00:00:00+00:00",
            "desired_capacity": 3,
        }
