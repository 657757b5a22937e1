"""Reads who may use a template's VPC endpoints."""

from typing import Any

from tests.support.templates import properties_of, text

ENDPOINTS_GROUP = "AWS APIs of the etcd cluster"
"""The description of the endpoints' security group."""


def ranges_admitted_to_endpoints(template: dict[str, Any]) -> list[Any]:
    """Return the address ranges that may use port 443 of every interface endpoint."""
    groups = properties_of(template, "AWS::EC2::SecurityGroup")
    (group_id,) = (name for name, group in groups.items() if group["GroupDescription"] == ENDPOINTS_GROUP)

    endpoints = properties_of(template, "AWS::EC2::VPCEndpoint").values()
    interfaces = [endpoint for endpoint in endpoints if endpoint["VpcEndpointType"] == "Interface"]
    assert {text(*endpoint["SecurityGroupIds"]) for endpoint in interfaces} == {f"<{group_id}.GroupId>"}

    ingress = groups[group_id]["SecurityGroupIngress"]
    assert {(rule["IpProtocol"], rule["FromPort"], rule["ToPort"]) for rule in ingress} == {("tcp", 443, 443)}
    return [rule["CidrIp"] for rule in ingress]
