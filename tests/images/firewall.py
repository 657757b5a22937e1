"""The members' security group of a template, as nftables rules in a machine's network namespace."""

import json
import subprocess
from typing import Any, NamedTuple

from tests.images.machine import Machine
from tests.images.vpc import CALLERS

Template = dict[str, Any]


class DeniedConnection(NamedTuple):
    """A connection that the security group has dropped."""

    direction: str
    peer: str
    port: int


class _Direction(NamedTuple):
    name: str
    hook: str
    device: str
    peer_address: str
    peer_group: str


_DIRECTIONS = (
    _Direction("Ingress", "input", "iifname", "saddr", "SourceSecurityGroupId"),
    _Direction("Egress", "output", "oifname", "daddr", "DestinationSecurityGroupId"),
)


def apply_security_group(machine: Machine, template: Template, cidr: str) -> None:
    """Drop and record all connections that the members' group does not allow.

    Functions and clients share one address, so the rules for the controller's group apply to both.
    """
    members = _group_id(template, "etcd members")
    addresses = {members: cidr, _group_id(template, "etcd controller"): CALLERS}

    chains = []
    for direction in _DIRECTIONS:
        allowed = []
        for rule in _rules(template, members, direction):
            peer = rule.get("CidrIp") or addresses.get(rule[direction.peer_group]["Fn::GetAtt"][0])
            if peer:
                ports = f"{rule['FromPort']}-{rule['ToPort']}"
                allowed.append(f"ip {direction.peer_address} {peer} {rule['IpProtocol']} dport {ports} accept;")
        chains.append(_chain(direction, allowed))
    (machine.root / "security-group.nft").write_text(f"table inet security_group {{ {''.join(chains)} }}\n")
    _nft(machine, "--file", "/security-group.nft")


def denied_connections(machine: Machine) -> set[DeniedConnection]:
    denied = set()
    for direction in _DIRECTIONS:
        listing = json.loads(_nft(machine, "--json", "list", "set", "inet", "security_group", direction.name))
        for element in listing["nftables"][1]["set"].get("elem", []):
            denied.add(DeniedConnection(direction.name, *element["concat"]))
    return denied


def _group_id(template: Template, description: str) -> str:
    for logical_id, resource in template["Resources"].items():
        if resource.get("Properties", {}).get("GroupDescription") == description:
            return logical_id
    raise AssertionError(f"the template has no security group {description!r}")


def _rules(template: Template, group: str, direction: _Direction) -> list[dict[str, Any]]:
    resources = template["Resources"]
    rules = list(resources[group]["Properties"].get(f"SecurityGroup{direction.name}", []))
    for resource in resources.values():
        is_rule = resource["Type"] == f"AWS::EC2::SecurityGroup{direction.name}"
        if is_rule and resource["Properties"]["GroupId"]["Fn::GetAtt"][0] == group:
            rules.append(resource["Properties"])
    return rules


def _chain(direction: _Direction, allowed: list[str]) -> str:
    return f"""
        set {direction.name} {{ type ipv4_addr . inet_service; flags dynamic; }}
        chain {direction.hook} {{
            type filter hook {direction.hook} priority 0; policy drop;
            {direction.device} lo accept
            ct state established,related accept
            ct state invalid drop
            meta nfproto ipv6 drop
            {" ".join(allowed)}
            # A late packet of a connection that has ended is not an attempt to connect.
            tcp flags != syn drop
            add @{direction.name} {{ ip {direction.peer_address} . th dport }}
        }}
    """


def _nft(machine: Machine, *arguments: str) -> str:
    """Run the nft of the machine's root, so that the computer that runs the tests does not need one."""
    command = ["nsenter", f"--net={machine.network}", "chroot", machine.root, "/usr/sbin/nft", *arguments]
    return subprocess.run(command, text=True, stdout=subprocess.PIPE, check=True).stdout
