"""The check of a group before it is attached to: what is refused, and what is recommended."""

import base64
import gzip
import json
import re
import textwrap
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

import boto3
import pytest
from aws_cdk import App, Environment, Stack
from aws_cdk.assertions import Annotations, Match
from botocore.validate import validate_parameters

from etcd_aws.__main__ import main
from etcd_aws.commands.template.lookups import Lookups
from etcd_aws_cdk.attach import __main__ as command
from etcd_aws_cdk.attach import at_synth
from etcd_aws_cdk.attach.check import ExistingGroup, recommendations, refusals
from etcd_aws_cdk.attach.report import Report, check
from etcd_aws_cdk.parts.network import Network
from etcd_aws_cdk.settings.model import SettingsError
from etcd_aws_cdk.settings.rules import read_settings
from etcd_aws_cluster.core.access.trust import only_ec2_may_assume
from tests.fakes.fake_session import Failure, FakeSession, aws_error
from tests.support import attach_guide
from tests.support.signer_callers import TRUST_POLICIES
from tests.support.templates import ATTACHED, SOMEWHERE, make_stack

ARN = "arn:aws:autoscaling:eu-west-1:111122223333:autoScalingGroup:uuid:autoScalingGroupName/legacy"
Answer = dict[str, Any] | str
"""What AWS answers to a call, or an error such as ``AccessDenied: not authorized``."""


def session_with(answers: Mapping[str, Answer], faulty_call=None) -> Any:
    """Return a session with these answers. botocore checks them against AWS's own model."""

    def respond(model, _request):
        answer = answers[model.name]
        if isinstance(answer, str):
            code, message = answer.split(": ")
            raise aws_error(code, 400, message)
        validate_parameters(answer, model.output_shape)
        return answer

    return FakeSession(respond, faulty_call)


VPC = "vpc-0123456789abcdef0"
SECURITY_GROUP = "sg-0123456789abcdef0"
SUBNETS = {"a": "subnet-0000000a", "b": "subnet-0000000b"}
NAT = {"NatGatewayId": "nat-1"}
INTERNET = {"GatewayId": "igw-1"}
RECORD = {"schema": 1, "generation": 1, "token": "token", "created_at": 1, "cluster_id": "c1", "members": []}


def instance(state: str = "InService", **other: object) -> dict[str, Any]:
    known = {"AvailabilityZone": "eu-west-1a", "HealthStatus": "Healthy", "ProtectedFromScaleIn": False}
    return {"InstanceId": "i-1", "LifecycleState": state, **known, **other}


def hosts(group: str = "legacy", security_group: str = "sg-1", state: str = "running") -> dict[str, Any]:
    host = {
        "InstanceId": "i-1",
        "State": {"Name": state},
        "VpcId": "vpc-1",
        "SecurityGroups": [{"GroupId": security_group}, {"GroupId": "sg-2"}],
        "Tags": [{"Key": "aws:autoscaling:groupName", "Value": group}],
    }
    return {"Reservations": [{"Instances": [host]}]}


def launches(
    user_data: str | bytes = "/etc/etcd-aws-cluster/agent.env BACKUP_BUCKET=b", **other: Any
) -> dict[str, Any]:
    raw = user_data.encode() if isinstance(user_data, str) else user_data
    profile = {"Arn": "arn:aws:iam::111122223333:instance-profile/apps/hosts"}
    data = {"UserData": base64.b64encode(raw).decode(), "IamInstanceProfile": profile, **other}
    return {"LaunchTemplateVersions": [{"LaunchTemplateData": data}]}


def profile(principal: object) -> dict[str, Any]:
    trust = json.dumps({"Statement": [{"Effect": "Allow", "Principal": principal, "Action": "sts:AssumeRole"}]})
    common = {
        "Path": "/apps/",
        "Arn": "arn:aws:iam::111122223333:an/arn-of-20-chars",
        "CreateDate": datetime(2026, 1, 1, tzinfo=UTC),
    }
    role = {"RoleName": "hosts", "RoleId": "A" * 16, "AssumeRolePolicyDocument": trust, **common}
    return {
        "InstanceProfile": {"InstanceProfileName": "hosts", "InstanceProfileId": "A" * 16, "Roles": [role], **common}
    }


def hooks(*names: str, transition: str = "TERMINATING", result: str = "ABANDON") -> dict[str, Any]:
    fields = {"LifecycleTransition": f"autoscaling:EC2_INSTANCE_{transition}", "DefaultResult": result}
    return {"LifecycleHooks": [{"LifecycleHookName": name, **fields} for name in names]}


def record(value: object) -> dict[str, Any]:
    return {"Parameters": [{"Value": json.dumps(value)}]}


def overrides(*weights: str) -> dict[str, Any]:
    return {"LaunchTemplate": {"Overrides": [{"WeightedCapacity": each} for each in weights] or [{}]}}


def default_routes(**targets: dict[str, str]) -> dict[str, Any]:
    """Return route tables that give subnets a default route. Other subnets have none."""
    tables = [
        {"Associations": [{"SubnetId": SUBNETS[zone]}], "Routes": [{"DestinationCidrBlock": "0.0.0.0/0", **target}]}
        for zone, target in targets.items()
    ]
    return {"RouteTables": tables}


def endpoints(*services: str) -> dict[str, Any]:
    return {"VpcEndpoints": [{"ServiceName": f"com.amazonaws.eu-west-1.{service}"} for service in services]}


GROUP: dict[str, Any] = {
    "AutoScalingGroupName": "legacy",
    "AutoScalingGroupARN": ARN,
    "MinSize": 3,
    "MaxSize": 4,
    "DesiredCapacity": 3,
    "DefaultCooldown": 300,
    "AvailabilityZones": ["eu-west-1a"],
    "HealthCheckType": "EC2",
    "CreatedTime": 0,
    "Instances": [instance()],
    "VPCZoneIdentifier": "subnet-1, subnet-2",
    "LaunchTemplate": {"LaunchTemplateId": "lt-1", "Version": "3"},
    "InstanceLifecyclePolicy": {"RetentionTriggers": {"TerminateHookAbandon": "retain"}},
}
FINE: dict[str, Answer] = {
    "DescribeStacks": "ValidationError: Stack with id etcd-aws-cluster-legacy does not exist",
    "DescribeLifecycleHooks": hooks(),
    "DescribeInstanceRefreshes": {"InstanceRefreshes": [{"Status": "Successful"}]},
    "DescribePolicies": {"ScalingPolicies": []},
    "DescribeScheduledActions": {"ScheduledUpdateGroupActions": []},
    "DescribeInstances": hosts(),
    "DescribeSubnets": {"Subnets": [{"VpcId": "vpc-1"}, {"VpcId": "vpc-1"}]},
    "DescribeSecurityGroups": {"SecurityGroups": [{"GroupId": "sg-1", "VpcId": "vpc-1"}]},
    "DescribeLaunchTemplateVersions": launches(SecurityGroupIds=["sg-1"]),
    "GetInstanceProfile": profile({"Service": "ec2.amazonaws.com"}),
    "GetParameters": {"Parameters": []},
}
STACK = {"StackName": "etcd-aws-cluster-legacy", "CreationTime": 0, "StackStatus": "UPDATE_COMPLETE"}
IS_ATTACHED: dict[str, Any] = {
    "DescribeStacks": {"Stacks": [STACK]},
    "DescribeLifecycleHooks": hooks("etcd-launch", "etcd-terminate"),
}


def made_by(stack: str) -> dict[str, Any]:
    return {"Tags": [{"Key": "aws:cloudformation:stack-name", "Value": stack}]}


def a_group(vpc_id: str = "vpc-1", security_group: str = "sg-1", **other: Any) -> ExistingGroup:
    """A suitable group, with these AWS answers or fields replaced. None removes a field."""
    described = {key: value for key, value in {**GROUP, **other}.items() if key not in FINE and value is not None}
    answers = {"DescribeAutoScalingGroups": {"AutoScalingGroups": [described]}, **FINE, **other}
    session = session_with(answers)
    return ExistingGroup(session, "legacy", vpc_id=vpc_id, security_group=security_group)


def test_a_good_group_has_no_findings() -> None:
    assert refusals(a_group()) == recommendations(a_group()) == []


UNSAFE: list[tuple[dict[str, Any], str]] = [
    ({"Status": "Delete in progress"}, "being deleted"),
    (made_by("etcd-aws-cluster-legacy"), "would delete the group and all its members"),
    ({"DescribeSubnets": {"Subnets": [{"VpcId": "vpc-2"}]}}, "vpc_id is vpc-1, but the group's subnets are in vpc-2"),
    (
        {"DescribeSubnets": {"Subnets": [{"VpcId": "vpc-1"}, {"VpcId": "vpc-2"}]}},
        "the group's subnets are in vpc-1, vpc-2",
    ),
    ({"DescribeSubnets": {"Subnets": []}}, "an unknown VPC"),
    ({"DescribeSecurityGroups": "InvalidGroup.NotFound: none"}, "there is no such security group"),
    ({"DescribeSecurityGroups": {"SecurityGroups": [{"VpcId": "vpc-2"}]}}, "sg-1, which is in vpc-2"),
    ({"DescribeInstances": hosts(security_group="sg-3")}, "not in the security group sg-1 (i-1)"),
    ({"DesiredCapacityType": "vcpu"}, "capacity is counted in vcpu, expected instances"),
    ({"MixedInstancesPolicy": overrides("1", "2")}, "counted in weights of instance types"),
]
UNSAFE_AT_FIRST: list[tuple[dict[str, Any], str]] = [
    ({"DesiredCapacity": 10, "MaxSize": 11}, "desired capacity is 10, expected at most 9"),
    ({"Instances": [instance("Pending")]}, "i-1 Pending"),
    ({"Instances": [instance("Terminating:Wait")]}, "i-1 Terminating:Wait"),
    ({"DescribeInstanceRefreshes": {"InstanceRefreshes": [{"Status": "Baking"}]}}, "refresh is running (Baking)"),
    ({"DescribeLifecycleHooks": hooks("etcd-launch")}, "the hook etcd-launch exists"),
    ({"DescribeLifecycleHooks": hooks("etcd-terminate")}, "the hook etcd-terminate exists"),
    ({"DescribeLifecycleHooks": hooks("drain")}, "drain for terminating instances has the default result ABANDON"),
    (
        {"GetParameters": record(RECORD | {"state": "retired", "group_arn": ARN})},
        "record of an earlier cluster (state: stopped",
    ),
    (
        {"GetParameters": record(RECORD | {"state": "existing", "group_arn": "another"})},
        "(state: running, Auto Scaling group: another)",
    ),
    ({"GetParameters": record([])}, "record of an earlier cluster (state: unreadable, Auto Scaling group: unknown)"),
]


@pytest.mark.parametrize(("fact", "message"), UNSAFE + UNSAFE_AT_FIRST)
def test_an_unsuitable_group_is_refused_with_the_reason(fact: dict[str, Any], message: str) -> None:
    (line,) = refusals(a_group(**fact))
    assert message in line


def test_only_the_permanent_reasons_refuse_a_group_that_is_already_attached() -> None:
    assert [len(refusals(a_group(**IS_ATTACHED | fact))) for fact, _ in UNSAFE] == [1] * len(UNSAFE)
    assert [refusals(a_group(**IS_ATTACHED | fact)) for fact, _ in UNSAFE_AT_FIRST] == [[]] * len(UNSAFE_AT_FIRST)


@pytest.mark.parametrize("count", [0, 2])
def test_the_name_must_match_exactly_one_group(count: int) -> None:
    group = a_group(DescribeAutoScalingGroups={"AutoScalingGroups": [GROUP] * count})
    assert refusals(group)[0].startswith(f"{count} Auto Scaling groups")
    assert recommendations(group) == []


@pytest.mark.parametrize(
    "fact",
    [
        {"GetParameters": record(RECORD | {"state": "existing", "group_arn": ARN})},
        {"MixedInstancesPolicy": overrides()},
        {"MixedInstancesPolicy": overrides("1")},
        {"VPCZoneIdentifier": None},  # made with zones only: the instances have a VPC
        {"vpc_id": "", "security_group": "", "DescribeSecurityGroups": "InvalidGroup.NotFound: none"},
    ],
)
def test_harmless_variations_have_no_findings(fact: dict[str, Any]) -> None:
    assert refusals(a_group(**fact)) == recommendations(a_group(**fact)) == []


@pytest.mark.parametrize(
    ("fact", "message"),
    [
        ({"DesiredCapacity": 0, "Instances": []}, "there is no cluster"),
        ({"DesiredCapacity": 4, "MaxSize": 5}, "4 members tolerate no more failures than 3"),
        ({"MaxSize": 3}, "--max-size 4"),
        ({"InstanceLifecyclePolicy": {}}, '{"RetentionTriggers": {"TerminateHookAbandon": "retain"}}'),
        (
            {"SuspendedProcesses": [{"ProcessName": name} for name in ("ReplaceUnhealthy", "AZRebalance", "Launch")]},
            "suspended: Launch, ReplaceUnhealthy;",
        ),
        (
            {
                "DescribePolicies": {"ScalingPolicies": [{"PolicyName": "cpu"}]},
                "DescribeScheduledActions": {"ScheduledUpdateGroupActions": [{"ScheduledActionName": "night"}]},
            },
            "scaling policy cpu, scheduled action night may change the number of members",
        ),
        ({"WarmPoolConfiguration": {"MinSize": 1}}, "warm pool"),
        ({"NewInstancesProtectedFromScaleIn": True}, "ScaleInProtectedInstances=Refresh"),
        ({"Instances": [instance(ProtectedFromScaleIn=True)]}, "ScaleInProtectedInstances=Refresh"),
        ({"HealthCheckType": "EC2,ELB", "HealthCheckGracePeriod": 300}, "if the load balancer fails"),
        ({"Instances": [instance("Standby")]}, "in Standby (i-1)"),
        ({"DescribeLaunchTemplateVersions": launches(gzip.compress(b"agent"))}, "is unreadable"),
        ({"DescribeLaunchTemplateVersions": {"LaunchTemplateVersions": []}}, "is unreadable"),
        ({"DescribeLaunchTemplateVersions": launches("etcd-aws-agent")}, "Never set the group's size to 0"),
        ({"DescribeLaunchTemplateVersions": launches("systemctl start etcd")}, "does not contain the agent"),
        (
            {"DescribeLaunchTemplateVersions": launches(NetworkInterfaces=[{"Groups": ["sg-2"]}])},
            "new instances are not in the security group sg-1",
        ),
        ({"GetInstanceProfile": profile("*")}, "the role apps/hosts. Principals other than EC2 may assume it"),
        (
            {"DescribeLifecycleHooks": hooks("warm-up", transition="LAUNCHING")},
            "the hook warm-up also holds launching instances",
        ),
        (made_by("shop"), "the stack shop created the group"),
        (made_by("shop"), "If the group has an UpdatePolicy, remove that first, in an update of its own"),
        ({"DescribeInstances": hosts("proxies")}, "groups (proxies) are in the security group sg-1 too"),
        ({**IS_ATTACHED, "DescribeLifecycleHooks": hooks("etcd-launch")}, "one of its two lifecycle hooks is missing"),
    ],
)
def test_recommendations_do_not_refuse_the_group(fact: dict[str, Any], message: str) -> None:
    assert refusals(a_group(**fact)) == []
    (line,) = recommendations(a_group(**fact))
    assert message in line


def test_the_guide_turns_off_rolling_updates_first_and_changes_the_launch_template_after_the_deployment():
    before_steps, steps = attach_guide.GUIDE.split("### Steps\n")
    assert "`UpdatePolicy`" in before_steps
    assert "`instance_refresh`" in before_steps

    before_hooks = before_steps + steps.partition("cdk deploy")[0]
    assert not re.search("launch-template|instance-refresh", before_hooks)


def test_the_bash_container_is_recognized() -> None:
    container = "docker run -v /etc/sysconfig/:/etc/sysconfig/ monsantoco/etcd-aws-cluster"
    lines = recommendations(a_group(DescribeLaunchTemplateVersions=launches(container)))
    assert "adds and removes members automatically" in lines[1]


@pytest.mark.parametrize("user_data", [attach_guide.PYTHON_HOST_LINES, attach_guide.COREOS_FILES], ids=["sh", "yaml"])
def test_the_user_data_of_the_guide_is_not_mistaken_for_the_container(user_data: str) -> None:
    (line,) = recommendations(a_group(DescribeLaunchTemplateVersions=launches(user_data)))
    assert "does not set BACKUP_BUCKET" in line


@pytest.mark.parametrize(("statements", "expected"), TRUST_POLICIES)
def test_the_check_evaluates_trust_policies_as_the_signer_does(statements: object, *, expected: bool) -> None:
    assert only_ec2_may_assume({"Statement": statements}) is expected


# -- at the command line and at synth ------------------------------------------------------------------------------

DENIED: dict[str, Answer] = {"DescribeAutoScalingGroups": "AccessDenied: not authorized"}
WITHOUT_SECURITY_GROUPS = {"Reservations": [{"Instances": [{"InstanceId": "i-1", "VpcId": VPC}]}]}
ACCOUNT: dict[str, Answer] = {"GetCallerIdentity": {"Account": SOMEWHERE.account}}


def test_the_command_exits_with_2_if_a_call_failed(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(boto3.session, "Session", lambda **_: session_with(DENIED))
    assert command.main(["legacy"]) == 2
    assert "not authorized" in capsys.readouterr().err


def answers_for(name: str) -> dict[str, Answer]:
    """Return AWS's answers for a suitable group. Its instances have two security groups."""
    subnets = [{"SubnetId": subnet, "AvailabilityZone": zone, "VpcId": VPC} for zone, subnet in SUBNETS.items()]
    return FINE | {
        "DescribeAutoScalingGroups": {"AutoScalingGroups": [GROUP]},
        "DescribeInstances": hosts(name, SECURITY_GROUP),
        "DescribeSecurityGroups": {"SecurityGroups": [{"VpcId": VPC}]},
        "DescribeSubnets": {"Subnets": subnets},
        "DescribeRouteTables": default_routes(a=NAT, b=NAT),
        "DescribeVpcEndpoints": endpoints(),
    }


def report_of(name: str = "legacy-etcd", security_group: str = SECURITY_GROUP, **answers: Answer) -> Report:
    """Check a suitable group, with these AWS answers replaced."""
    return check(session_with(answers_for(name) | answers), name, vpc_id="", security_group=security_group)


def test_a_fault_in_any_call_neither_refuses_a_group_nor_shortens_its_report(monkeypatch, capsys):
    monkeypatch.setattr("time.sleep", lambda _: None)

    def check_group(session):
        monkeypatch.setattr(boto3.session, "Session", lambda **_: session)
        exit_code = main(["check-group", "legacy", "--members-security-group-id", SECURITY_GROUP])
        return exit_code, capsys.readouterr().out

    session = session_with(answers_for("legacy"))
    _, report = check_group(session)
    for call in session.possible_faults():
        result = check_group(session_with(answers_for("legacy"), call))
        assert result == ((2, "") if call.failure is Failure.ALWAYS else (0, report)), call


def test_the_report_has_the_settings_of_the_guide_and_the_launch_template() -> None:
    report = str(report_of())
    assert textwrap.indent(attach_guide.SETTINGS, "  ") in report
    assert "template     lt-1, version 3" in report


def test_the_report_says_what_its_settings_turn_off():
    report = report_of()
    assert report.settings["etcd:backup_interval_min"] == 0
    assert "turn off alarms, backups and the DNS name" in report.recommended[-1]


def test_the_report_does_not_propose_to_remove_the_backups_of_an_attached_group() -> None:
    report = report_of(**IS_ATTACHED)
    assert report.settings["etcd:attach"] is True
    assert "etcd:backup_interval_min" not in report.settings
    assert "turn off alarms" not in str(report)


def test_with_two_security_groups_the_user_has_to_choose_one_before_synthesis():
    report = report_of(security_group="")

    assert report.refused == []
    assert report.settings == {**report_of().settings, "etcd:members_security_group_id": "..."}
    assert f"have these in common: {SECURITY_GROUP}, sg-2" in report.recommended[-2]
    with pytest.raises(SettingsError, match="etcd:members_security_group_id"):
        read_settings(report.settings)


def test_an_attached_group_is_not_refused_for_having_two_security_groups() -> None:
    assert report_of(security_group="", **IS_ATTACHED).refused == []


@pytest.mark.parametrize(
    ("facts", "message"),
    [
        ({"DescribeRouteTables": default_routes(a=INTERNET, b=INTERNET)}, "has only public subnets"),
        (
            {"DescribeRouteTables": default_routes(), "DescribeVpcEndpoints": endpoints("ssm", "s3")},
            "add VPC endpoints for autoscaling, ec2 ",
        ),
        ({"DescribeRouteTables": default_routes(a=NAT | {"State": "blackhole"})}, "have no egress"),
        ({"name": "my group"}, "etcd:cluster_name: got 'my group', expected "),
        ({"security_group": "", "DescribeRouteTables": default_routes(a=INTERNET, b=INTERNET)}, "only public subnets"),
        ({"security_group": "", "DescribeInstances": WITHOUT_SECURITY_GROUPS}, "they have none in common"),
    ],
)
def test_the_report_refuses_what_the_deployment_would_refuse(facts: dict[str, Any], message: str) -> None:
    report = report_of(**facts)
    (reason,) = report.refused
    assert message in reason
    assert not report.settings


@pytest.mark.parametrize(
    ("routes", "zones"),
    [
        (default_routes(a=NAT, b=NAT), "ab"),
        (default_routes(a=INTERNET, b=NAT), "b"),
        (default_routes(a=INTERNET, b={"InstanceId": "i-nat"}), "b"),
        (default_routes(a=NAT, b=NAT | {"State": "blackhole"}), "a"),
        (default_routes(), "ab"),
    ],
    ids=["NAT gateways", "public members", "NAT instance", "deleted NAT gateway", "endpoints"],
)
def test_with_the_reported_settings_the_stack_selects_subnets_with_egress(routes: dict[str, Any], zones: str) -> None:
    report = report_of(DescribeRouteTables=routes, DescribeVpcEndpoints=endpoints("ssm", "autoscaling", "ec2", "s3"))
    settings = read_settings(report.settings)
    subnets = [{"SubnetId": subnet, "AvailabilityZone": zone} for zone, subnet in SUBNETS.items()]
    vpc = {"DescribeVpcs": {"Vpcs": [{"OwnerId": SOMEWHERE.account}]}, "DescribeSubnets": {"Subnets": subnets}}
    session = session_with(vpc | {"DescribeRouteTables": routes})
    lookup_key = (
        f"vpc-provider:account={SOMEWHERE.account}:filter.vpc-id={VPC}:region={SOMEWHERE.region}"
        ":returnAsymmetricSubnets=true"
    )
    lookup = Lookups(session, settings, []).answer("vpc-provider", {"region": SOMEWHERE.region})

    network = Network(Stack(App(context={lookup_key: lookup}), env=SOMEWHERE), "Network", settings=settings)

    assert [subnet.subnet_id for subnet in network.subnets] == [SUBNETS[zone] for zone in zones]


def notes_of(
    answers: Mapping[str, Answer], monkeypatch: pytest.MonkeyPatch, env: Environment = SOMEWHERE
) -> Annotations:
    stack = make_stack(ATTACHED, env=env)
    assert isinstance(stack.node.root, App)
    monkeypatch.setattr(boto3.session, "Session", lambda **_: session_with(answers))
    at_synth.check_group(stack, read_settings(ATTACHED), env)
    return Annotations.from_stack(stack)


def test_refusals_and_failed_calls_become_synthesis_errors(monkeypatch: pytest.MonkeyPatch) -> None:
    none: dict[str, Answer] = {"DescribeAutoScalingGroups": {"AutoScalingGroups": []}}
    for answers, message in ((none, "0 Auto Scaling groups"), (DENIED, "could not be checked.*not authorized")):
        notes_of(ACCOUNT | answers, monkeypatch).has_error("*", Match.string_like_regexp(message))


def described(**fields):
    """Return the response for a suitable group with these fields replaced. None removes a field."""
    group = {name: value for name, value in (GROUP | fields).items() if value is not None}
    return {"DescribeAutoScalingGroups": {"AutoScalingGroups": [group]}}


def distributed(**distribution):
    template = {"LaunchTemplateSpecification": GROUP["LaunchTemplate"]}
    policy = {"LaunchTemplate": template, "InstancesDistribution": distribution}
    return described(LaunchTemplate=None, MixedInstancesPolicy=policy)


def configured(**fields):
    required = {"LaunchConfigurationName": "old", "ImageId": "ami-1", "InstanceType": "m5.large", "CreatedTime": 0}
    configurations = {"DescribeLaunchConfigurations": {"LaunchConfigurations": [required | fields]}}
    return described(LaunchTemplate=None, LaunchConfigurationName="old") | configurations


def spot_hosts():
    response = hosts("legacy-etcd", SECURITY_GROUP)
    response["Reservations"][0]["Instances"][0]["InstanceLifecycle"] = "spot"
    return response


SPOT = {
    "InstanceMarketOptions": {"DescribeLaunchTemplateVersions": launches(InstanceMarketOptions={"MarketType": "spot"})},
    "SpotPrice": configured(SpotPrice="0.05"),
    "OnDemandPercentageAboveBaseCapacity 0": distributed(OnDemandPercentageAboveBaseCapacity=0),
    "OnDemandPercentageAboveBaseCapacity 50": distributed(
        OnDemandBaseCapacity=3, OnDemandPercentageAboveBaseCapacity=50
    ),
    "running now: i-1": {"DescribeInstances": spot_hosts()},
}


@pytest.mark.parametrize("source", SPOT)
def test_the_report_points_out_spot_instances_and_refuses_nothing(source):
    report = report_of(**SPOT[source])
    (warning,) = [line for line in report.recommended if "Spot Instances" in line]
    assert source in warning
    assert report.settings == report_of().settings


@pytest.mark.parametrize(
    "answers",
    [
        {},
        configured(),
        distributed(),
        distributed(OnDemandPercentageAboveBaseCapacity=100),
        distributed(OnDemandBaseCapacity=4, OnDemandPercentageAboveBaseCapacity=0),
        {"DescribeAutoScalingGroups": {"AutoScalingGroups": []}},
    ],
)
def test_the_report_does_not_mention_spot_instances_if_there_can_be_none(answers):
    assert "Spot" not in str(report_of(**answers))


def test_spot_instances_cause_no_warning_that_would_fail_a_strict_deployment(monkeypatch):
    answers = ACCOUNT | answers_for("legacy") | SPOT["InstanceMarketOptions"] | described(MaxSize=3)
    notes = notes_of(answers, monkeypatch)
    notes.has_warning("*", Match.string_like_regexp("MaxSize is 3"))
    notes.has_no_warning("*", Match.string_like_regexp("Spot"))


def test_without_credentials_of_the_account_there_is_a_warning(monkeypatch: pytest.MonkeyPatch) -> None:
    for answer in ({"Account": "444455556666"}, "ExpiredToken: expired"):
        notes = notes_of({"GetCallerIdentity": answer}, monkeypatch)
        notes.has_warning("*", Match.string_like_regexp("run etcd-aws check-group legacy_etcd.prod"))
        notes.has_no_error("*", Match.any_value())
