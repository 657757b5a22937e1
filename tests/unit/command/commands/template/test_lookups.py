"""The image, the zones and the subnets that ``etcd-aws template`` chooses."""

from typing import Any

import pytest

from etcd_aws.commands.template.content import NOTES
from etcd_aws.commands.template.lookups import Lookups
from etcd_aws_cdk.settings.model import Settings
from tests.fakes.fake_session import PLACE, ScriptedSession
from tests.unit.command.commands.template.templates import template

VPC = "vpc-0123456789abcdef0"


def test_the_deployed_image_stays_until_the_system_or_processor_changes(aws: ScriptedSession) -> None:
    earlier = [{"Metadata": {NOTES: {"Images": {"/arm64": image}}}} for image in ("ami-deployed", "ami-tried")]
    lookups = Lookups(aws, Settings(), *earlier)
    for name, expected in {"/arm64": ("ami-deployed", "ami-new"), "/x86_64": ("ami-new", "")}.items():
        aws["ssm"].add_response("get_parameters", {"Parameters": [{"Value": "ami-new"}]})
        assert (lookups.look_up("ssm", {"parameterName": name}), lookups.newer_image) == expected


def test_the_deployed_zones_come_first_and_local_zones_never(aws: ScriptedSession) -> None:
    kinds = {"a": "availability-zone", "b": "availability-zone", "-lax": "local-zone"}
    zones = [{"ZoneName": name, "State": "available", "ZoneType": kind} for name, kind in kinds.items()]
    aws["ec2"].add_response("describe_availability_zones", {"AvailabilityZones": zones})
    deployed = template(**{f"Subnet{n}": ("AWS::EC2::Subnet", {"AvailabilityZone": z}) for n, z in enumerate("cb")})
    assert Lookups(aws, Settings(), deployed, {}).look_up("availability-zones", {}) == ["c", "b", "a"]


@pytest.mark.parametrize(
    ("used", "expected"),
    [([], ["a Private", "b Private", "c Private", "d Public", "e Isolated"]), (["c", "a"], ["c Private", "a Private"])],
)
def test_subnets_are_classified_and_only_a_deployed_cluster_keeps_its_subnets(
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
    never_deployed = template(Function=("AWS::Lambda::Function", {"VpcConfig": {"SubnetIds": ["a", "b"]}}))
    lookups = Lookups(aws, Settings(vpc_id=VPC), deployed, never_deployed)
    found: Any = lookups.look_up("vpc-provider", PLACE._asdict())
    assert [f"{each['name']} {each['type']}" for each in found["subnetGroups"]] == expected
