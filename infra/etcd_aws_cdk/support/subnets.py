"""Reads the subnets of an existing VPC and classifies them as the CDK CLI does, without importing CDK."""

from collections.abc import Iterable, Mapping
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


class Egress(NamedTuple):
    """The subnets of a VPC in which the functions could run.

    Attributes:
        routed: The subnets of ``not_public`` that have a default route.
        suits_defaults: Whether the subnets that the stack selects by default exist, and all have a default route.
    """

    not_public: list[Subnet]
    routed: list[Subnet]
    suits_defaults: bool


def find_egress(subnets: Iterable[Subnet]) -> Egress:
    """Return which of a VPC's subnets let the functions call AWS."""
    # A Lambda function gets no public address, so it has no egress in a public subnet.
    not_public = [subnet for subnet in subnets if subnet.cdk_type != "Public"]
    private = [subnet for subnet in not_public if subnet.cdk_type == "Private"]
    return Egress(
        not_public=not_public,
        routed=[subnet for subnet in not_public if subnet.has_default_route],
        suits_defaults=bool(private) and all(subnet.has_default_route for subnet in private),
    )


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
