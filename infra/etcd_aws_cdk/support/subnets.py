"""Reads the subnets of an existing VPC and classifies them as the CDK CLI does, without importing CDK."""

from collections.abc import Mapping
from operator import itemgetter
from typing import Any, NamedTuple


class Subnet(NamedTuple):
    """A subnet of an existing VPC.

    Attributes:
        cdk_type: Public, Private or Isolated.
        has_default_route: Whether a route for 0.0.0.0/0 leads to a target that exists, such as a NAT instance.
    """

    subnet_id: str
    zone: str
    route_table_id: str
    cdk_type: str
    has_default_route: bool


def read_subnets(ec2: Any, vpc_id: str) -> list[Subnet]:  # noqa: ANN401 - a boto3 client
    """Return a VPC's subnets, sorted by zone."""
    in_vpc = [{"Name": "vpc-id", "Values": [vpc_id]}]
    route_tables = {}
    for table in ec2.get_paginator("describe_route_tables").paginate(Filters=in_vpc).search("RouteTables"):
        for association in table["Associations"]:
            key = "main" if association.get("Main") else association.get("SubnetId")
            route_tables[key] = table

    descriptions = ec2.get_paginator("describe_subnets").paginate(Filters=in_vpc).search("Subnets")
    subnets = []
    for description in sorted(descriptions, key=itemgetter("AvailabilityZone", "SubnetId")):
        table = route_tables.get(description["SubnetId"]) or route_tables.get("main", {})
        subnets.append(
            Subnet(
                subnet_id=description["SubnetId"],
                zone=description["AvailabilityZone"],
                route_table_id=table.get("RouteTableId", "unknown"),
                cdk_type=_cdk_type(description, table),
                has_default_route=any(route.get("State") != "blackhole" for route in _default_routes(table)),
            )
        )
    return subnets


def _cdk_type(subnet: Mapping[str, Any], route_table: Mapping[str, Any]) -> str:
    tags = {tag["Key"]: tag["Value"] for tag in subnet.get("Tags", ())}
    if tagged_type := tags.get("aws-cdk:subnet-type"):
        return str(tagged_type)

    routes = route_table.get("Routes", ())
    if subnet.get("MapPublicIpOnLaunch") or any(route.get("GatewayId", "").startswith("igw-") for route in routes):
        return "Public"

    has_egress = any(
        route.get("NatGatewayId") or route.get("TransitGatewayId") for route in _default_routes(route_table)
    )
    return "Private" if has_egress else "Isolated"


def _default_routes(route_table: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    return [route for route in route_table.get("Routes", ()) if route.get("DestinationCidrBlock") == "0.0.0.0/0"]
