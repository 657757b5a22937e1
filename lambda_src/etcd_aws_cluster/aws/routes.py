"""Finds out how a VPC's subnets reach S3."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from mypy_boto3_ec2.client import EC2Client
    from mypy_boto3_ec2.type_defs import RouteTableTypeDef


def subnets_with_nat_to_s3(ec2: EC2Client, vpc_id: str, subnet_ids: Sequence[str]) -> list[str]:
    """Return the subnets that have a route to a NAT gateway, and none to a gateway endpoint for S3."""
    pages = ec2.get_paginator("describe_route_tables").paginate(Filters=[{"Name": "vpc-id", "Values": [vpc_id]}])
    tables = [table for page in pages for table in page["RouteTables"]]

    subnets = []
    for subnet_id in subnet_ids:
        table = _table_of(subnet_id, tables)
        if table is None:
            continue
        uses_nat = any("NatGatewayId" in route for route in table["Routes"])
        if uses_nat and not _has_s3_endpoint(ec2, table):
            subnets.append(subnet_id)
    return subnets


def _table_of(subnet_id: str, tables: Sequence[RouteTableTypeDef]) -> RouteTableTypeDef | None:
    """Return the subnet's own route table, or else the VPC's main table."""
    main_table = None
    for table in tables:
        for association in table["Associations"]:
            if association.get("SubnetId") == subnet_id:
                return table
            if association.get("Main"):
                main_table = table
    return main_table


def _has_s3_endpoint(ec2: EC2Client, table: RouteTableTypeDef) -> bool:
    """Whether the table has a route to a gateway endpoint for S3. Only the route's prefix list names its service."""
    prefix_list_ids = [
        route["DestinationPrefixListId"]
        for route in table["Routes"]
        if "DestinationPrefixListId" in route and route.get("GatewayId", "").startswith("vpce-")
    ]
    if not prefix_list_ids:
        return False
    prefix_lists = ec2.describe_prefix_lists(PrefixListIds=prefix_list_ids)["PrefixLists"]
    return any(prefix_list["PrefixListName"].endswith(".s3") for prefix_list in prefix_lists)
