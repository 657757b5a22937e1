"""``etcd-aws template``: its file of settings, the bucket, what it looks up, and what it says of an update."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from etcd_aws.commands.template import changes
from etcd_aws.commands.template.bucket import Bucket, takes_files_away
from etcd_aws.commands.template.content import GROUP, GUARD, LAUNCH_TEMPLATE, NOTES, Template
from etcd_aws.commands.template.deployed import Deployed
from etcd_aws.commands.template.instructions import Instructions
from etcd_aws.commands.template.lookups import Lookups
from etcd_aws.commands.template.settings_file import read_file
from etcd_aws.errors import CommandError
from etcd_aws_cdk.settings.model import Settings, SettingsError
from tests.fakes.fake_session import PLACE, ScriptedSession

VPC = "vpc-0123456789abcdef0"


@pytest.fixture
def aws() -> Iterator[ScriptedSession]:
    session = ScriptedSession()
    yield session
    for stub in session.stubs.values():
        stub.assert_no_pending_responses()


def template(**resources: tuple[str, dict[str, Any]]) -> Template:
    return {"Resources": {name: {"Type": kind, "Properties": given} for name, (kind, given) in resources.items()}}


@pytest.mark.parametrize(
    "content",
    [
        b'{"size": 5}',
        b'{"size": 5, "etcd:size": 5}',
        b'{"etcd:size": " 5", "etcd:cluster_name": "orders"}',
        '{\r\n"size": 5}\r\n'.encode("utf-8-sig"),
        '{"size": 5}'.encode("utf-16"),
        b'{"app": "python3 app.py", "context": {"cli-telemetry": false, "etcd:size": 5}}',
        b'{"size": 3, "clusters": [{"cluster_name": "users"}, {"cluster_name": "orders", "size": 5}]}',
    ],
)
def test_equivalent_files_yield_the_same_settings(content: bytes, tmp_path: Path) -> None:
    (file := tmp_path / "etcd.json").write_bytes(content)
    assert read_file(file, "orders").settings == Settings(cluster_name="orders", size=5)


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"", "line 1, column 1: got '', expected a JSON object"),
        (b"{'size': 5}", "with straight double quotes"),
        (b'{"size": "\xe4"}', "expected a file in UTF-8"),
        (b"[]", "got [], expected a JSON object"),
        (b'{"size": 3, "etcd:size": 5}', "etcd:size: got 3 and 5, expected this key once"),
        (b'{"sizes": 3}', "did you mean etcd:size?"),
        (b'{"etcd:size": 5, "context": {}}', 'got etcd:size outside the "context" object'),
        (b'{"cluster_name": "users"}', "got 'users', expected orders"),
        (b'{"vpc_id": "Parameter", "subnet_ids": ["subnet-01234567"]}', "got 'subnet-01234567', expected nothing"),
    ],
)
def test_an_invalid_file_is_reported_with_its_name_and_its_error(content: bytes, message: str, tmp_path: Path) -> None:
    (file := tmp_path / "etcd.json").write_bytes(content)
    with pytest.raises(SettingsError, match=rf"etcd\.json: .*{re.escape(message)}"):
        read_file(file, "orders")


@pytest.mark.parametrize(
    ("rule", "is_refused"),
    [
        ({"Filter": {}}, True),
        ({"Prefix": "etcd"}, True),
        ({"Expiration": {}, "Transitions": [{"StorageClass": "GLACIER"}]}, True),
        ({"Filter": {"And": {"Prefix": "logs/", "ObjectSizeGreaterThan": 1}}}, False),
        ({"Filter": {"Tag": {"Key": "old", "Value": "yes"}}}, False),
        ({"Expiration": {"ExpiredObjectDeleteMarker": True}}, False),
        ({"Status": "Disabled"}, False),
    ],
)
def test_only_lifecycle_rules_that_affect_the_agents_files_are_refused(
    rule: dict[str, Any], *, is_refused: bool
) -> None:
    assert takes_files_away({"Status": "Enabled", "Expiration": {"Days": 30}} | rule) is is_refused


def test_a_bucket_that_cannot_serve_the_cluster_is_refused(aws: ScriptedSession) -> None:
    aws["s3"].add_client_error("head_bucket", "404")
    aws["s3"].add_client_error("head_bucket", "403")
    for region in ("us-east-2", PLACE.region):
        aws["s3"].add_response("head_bucket", {"BucketRegion": region})
    rule = {"ID": "tidy", "Status": "Enabled", "Expiration": {"Days": 30}}
    aws["s3"].add_response("get_bucket_lifecycle_configuration", {"Rules": [rule]})
    for message in ("aws s3 mb s3://files", "to account 111122223333", "not in us-east-2", "rule 'tidy', which"):
        with pytest.raises(CommandError, match=message):
            Bucket(aws, PLACE, "orders").check()


def test_the_deployed_image_stays_until_the_system_or_processor_changes(aws: ScriptedSession) -> None:
    earlier = [{"Metadata": {NOTES: {"Images": {"/arm64": image}}}} for image in ("ami-deployed", "ami-tried")]
    lookups = Lookups(aws, Settings(), earlier)
    for name, expected in {"/arm64": ("ami-deployed", "ami-new"), "/x86_64": ("ami-new", "")}.items():
        aws["ssm"].add_response("get_parameters", {"Parameters": [{"Value": "ami-new"}]})
        assert (lookups.answer("ssm", {"parameterName": name}), lookups.newer_image) == expected


def test_the_deployed_zones_come_first_and_local_zones_never(aws: ScriptedSession) -> None:
    kinds = {"a": "availability-zone", "b": "availability-zone", "-lax": "local-zone"}
    zones = [{"ZoneName": name, "State": "available", "ZoneType": kind} for name, kind in kinds.items()]
    aws["ec2"].add_response("describe_availability_zones", {"AvailabilityZones": zones})
    deployed = template(**{f"Subnet{n}": ("AWS::EC2::Subnet", {"AvailabilityZone": z}) for n, z in enumerate("cb")})
    assert Lookups(aws, Settings(), [deployed]).answer("availability-zones", {}) == ["c", "b", "a"]


@pytest.mark.parametrize(
    ("used", "expected"),
    [([], ["a Private", "b Private", "c Private", "d Public", "e Isolated"]), (["c", "a"], ["c Private", "a Private"])],
)
def test_subnets_are_classified_and_a_deployed_cluster_keeps_its_subnets(
    aws: ScriptedSession, used: list[str], expected: list[str]
) -> None:
    tables = [
        {"Associations": [{"Main": True}], "Routes": [{"DestinationCidrBlock": "0.0.0.0/0", "NatGatewayId": "nat-1"}]},
        {"Associations": [{"SubnetId": "d"}], "Routes": [{"GatewayId": "igw-1"}]},
        {"Associations": [{"SubnetId": "e"}], "Routes": [{"GatewayId": "local"}]},
    ]
    aws["ec2"].add_response("describe_vpcs", {"Vpcs": [{"OwnerId": PLACE.account}]})
    aws["ec2"].add_response("describe_route_tables", {"RouteTables": tables})
    aws["ec2"].add_response("describe_subnets", {"Subnets": [{"SubnetId": n, "AvailabilityZone": n} for n in "edcba"]})
    deployed = template(Function=("AWS::Lambda::Function", {"VpcConfig": {"SubnetIds": used}}))
    found: Any = Lookups(aws, Settings(vpc_id=VPC), [deployed]).answer("vpc-provider", PLACE._asdict())
    assert [f"{each['name']} {each['type']}" for each in found["subnetGroups"]] == expected


def test_a_stack_with_other_resources_is_not_taken_over(aws: ScriptedSession) -> None:
    stack = {"StackName": "Shop", "CreationTime": "2026-12-17", "StackStatus": "CREATE_COMPLETE"}
    aws["cloudformation"].add_response("describe_stacks", {"Stacks": [stack]})
    aws["cloudformation"].add_response("get_template", {"TemplateBody": '{"Resources": {}}'})
    with pytest.raises(CommandError, match="Shop already exists, and is not dedicated"):
        Deployed(aws, "Shop")


def test_a_template_that_deletes_the_group_or_its_vpc_is_refused() -> None:
    orders, users = (template(Group=(GROUP, {"AutoScalingGroupName": name})) for name in ("orders", "users"))
    assert changes.refusal({}, orders) is None
    assert changes.refusal(orders, orders) is None
    assert "group orders with its data" in str(changes.refusal(orders, users))
    assert "another VPC" in str(changes.refusal(template(Vpc=("AWS::EC2::VPC", {})), template()))
    here, there = (template(Members=("AWS::EC2::SecurityGroup", {"VpcId": vpc})) for vpc in ("vpc-a", "vpc-b"))
    assert "another VPC" in str(changes.refusal(here, there))
    assert changes.refusal(here, here) is None


def test_the_preview_shows_whether_members_are_replaced_and_warns_of_losses() -> None:
    old, new = (template(**{n: (LAUNCH_TEMPLATE, {"LaunchTemplateData": {"ImageId": f"ami-{n}"}})}) for n in "ab")
    found = [
        {"Action": "Modify", "ResourceType": GROUP, "LogicalResourceId": "Group0123ABCD", "Replacement": "Conditional"},
        {"Action": "Remove", "ResourceType": "AWS::S3::Bucket", "LogicalResourceId": "Bucket0123ABCD"},
        {"Action": "Remove", "ResourceType": "AWS::S3::Bucket", "LogicalResourceId": "ArchivesBucket0123ABCD"},
        {"Action": "Add", "ResourceType": LAUNCH_TEMPLATE, "LogicalResourceId": "b"},
    ]
    assert [" ".join(line.split()) for line in changes.describe(old, new, found)] == [
        "ami_id: 'ami-a' -> 'ami-b'",
        "remove S3::Bucket ArchivesBucket, Bucket",
        "add EC2::LaunchTemplate b",
        "change AutoScaling::AutoScalingGroup Group",
        "All members are replaced, one by one. Each new one copies the data.",
        "CAREFUL: this update will remove Bucket. At risk: the backups.",
    ]
    assert list(changes.describe(old, old, [])) == ["No member is replaced."]


@pytest.mark.parametrize(
    ("deployed", "proposed", "expected"),
    [
        ("3.7.3", "3.6.17", "will refuse this update while the cluster runs. A member of an older minor version"),
        ("3.5.30", "3.7.3", "deploy 3.6 first"),
        ("3.6.17", "3.7.3", "All members are replaced"),
        ("3.7.3", "3.7.2", "All members are replaced"),
    ],
)
def test_the_preview_warns_of_an_etcd_version_that_the_stack_will_refuse(deployed, proposed, expected) -> None:
    old = template(Guard=(GUARD, {"Settings": {"etcd_version": deployed}}))
    new = template(Guard=(GUARD, {"Settings": {"etcd_version": proposed}}))
    new_launch_template = {"Action": "Add", "ResourceType": LAUNCH_TEMPLATE, "LogicalResourceId": "b"}
    *_, outcome = changes.describe(old, new, [new_launch_template])
    assert expected in outcome


def test_the_preview_shows_each_client_that_changes() -> None:
    def declaring(*clients):
        parameters = ({"Name": f"/etcd-aws-clients/orders/{c['user']}", "Value": json.dumps(c)} for c in clients)
        return template(**{each["Name"]: ("AWS::SSM::Parameter", each) for each in parameters})

    admin, shop = {"role": "Admin", "user": "admin"}, {"role": "shop-role", "user": "shop", "admin": False}
    old = declaring(admin, shop | {"read": ["/shop/"]}, {"role": "", "user": "legacy"})
    assert list(changes.describe(old, declaring(admin, shop | {"admin": True}), []))[:-1] == [
        '  client legacy: {"user": "legacy"} -> none',
        '  client shop-role: {"user": "shop", "read": ["/shop/"]} -> {"user": "shop", "admin": true}',
    ]


def instructions(aws: ScriptedSession, settings: Settings, status: str, **stack: Any) -> Instructions:
    stack |= {"StackName": "etcd-aws-cluster-etcd", "CreationTime": "2026-12-17", "StackStatus": status}
    aws["cloudformation"].add_response("describe_stacks", {"Stacks": [stack]})
    if status != "ROLLBACK_COMPLETE":
        aws["cloudformation"].add_response("get_template", {"TemplateBody": '{"Description": "(etcd-aws-cluster)"}'})
    return Instructions(Deployed(aws, stack["StackName"]), settings, PLACE, "default")


@pytest.mark.parametrize("role", [{}, {"RoleARN": "arn:aws:iam::111122223333:role/deploy"}])
def test_an_update_keeps_the_tags_and_asks_for_a_role_only_if_the_window_lacks_one(aws: ScriptedSession, role) -> None:
    settings = Settings(maintenance_window="Sun 03:00")
    update = instructions(aws, settings, "UPDATE_COMPLETE", Tags=[{"Key": "team", "Value": "a b"}], **role)
    (command,) = (line for line in update.deploy({"Parameters": {}}, Path("t.json")) if "cloudformation deploy" in line)
    assert "--tags 'team=a b'" in command
    assert ("--role-arn" in command) == (not role)


def test_a_protected_stack_whose_creation_failed_is_unprotected_deleted_and_protected_again(
    aws: ScriptedSession,
) -> None:
    retry = instructions(aws, Settings(deletion_protection=True), "ROLLBACK_COMPLETE", EnableTerminationProtection=True)
    text = "\n".join([*retry.delete_failed_stack(), *retry.set_protection()])
    assert re.search("(?s)--no-enable-termination.*delete-stack.*stack-delete-complete.*--enable-termination", text)
