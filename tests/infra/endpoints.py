"""Reads who may use a template's VPC endpoints."""

from typing import Any

from tests.support.templates import of_type, text

ENDPOINTS = "AWS APIs of the etcd cluster"


def ranges_admitted_to_endpoints(template: dict[str, Any]) -> list[Any]:
    """Return the address ranges that may use port 443 of every interface endpoint."""
    groups = of_type(template, "AWS::EC2::SecurityGroup")
    (group,) = (name for name, body in groups.items() if body["Properties"]["GroupDescription"] == ENDPOINTS)
    endpoints = [body["Properties"] for body in of_type(template, "AWS::EC2::VPCEndpoint").values()]
    used = {text(*each["SecurityGroupIds"]) for each in endpoints if each["VpcEndpointType"] == "Interface"}
    assert used == {f"<{group}.GroupId>"}

    ingress = groups[group]["Properties"]["SecurityGroupIngress"]
    assert {(rule["IpProtocol"], rule["FromPort"], rule["ToPort"]) for rule in ingress} == {("tcp", 443, 443)}
    return [rule["CidrIp"] for rule in ingress]
