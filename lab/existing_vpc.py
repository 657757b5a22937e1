"""A VPC that a user already has before the deployment."""

import ipaddress
from typing import Any, NamedTuple

from lab.deployment import ZONES


class ExistingVpc(NamedTuple):
    """A VPC, and its private subnets."""

    vpc_id: str
    subnet_ids: list[str]


def create_vpc(ec2: Any, cidr: str) -> ExistingVpc:  # noqa: ANN401  # a boto3 client
    """Create a VPC with a private subnet in each zone, and a public subnet with their NAT gateway."""
    vpc_id = ec2.create_vpc(CidrBlock=cidr)["Vpc"]["VpcId"]
    ec2.modify_vpc_attribute(VpcId=vpc_id, EnableDnsHostnames={"Value": True})
    *private_ranges, public_range = ipaddress.ip_network(cidr).subnets(prefixlen_diff=2)

    def create_subnet(addresses: object, zone: str, **default_route: str) -> str:
        subnet = ec2.create_subnet(VpcId=vpc_id, CidrBlock=str(addresses), AvailabilityZone=zone)["Subnet"]
        table_id = ec2.create_route_table(VpcId=vpc_id)["RouteTable"]["RouteTableId"]
        ec2.create_route(RouteTableId=table_id, DestinationCidrBlock="0.0.0.0/0", **default_route)
        ec2.associate_route_table(RouteTableId=table_id, SubnetId=subnet["SubnetId"])
        return str(subnet["SubnetId"])

    gateway_id = ec2.create_internet_gateway()["InternetGateway"]["InternetGatewayId"]
    ec2.attach_internet_gateway(InternetGatewayId=gateway_id, VpcId=vpc_id)
    public_subnet_id = create_subnet(public_range, ZONES[0], GatewayId=gateway_id)

    address_id = ec2.allocate_address()["AllocationId"]
    nat_id = ec2.create_nat_gateway(SubnetId=public_subnet_id, AllocationId=address_id)["NatGateway"]["NatGatewayId"]
    subnet_ids = [
        create_subnet(addresses, zone, NatGatewayId=nat_id)
        for addresses, zone in zip(private_ranges, ZONES, strict=True)
    ]
    return ExistingVpc(vpc_id, subnet_ids)
