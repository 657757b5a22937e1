"""Lets a first deployment fail in the lab for each common reason, and prints how soon and with which message.

``python -m benchmarks.first_deployment [REASON ...]``. Three of the reasons wait for three minutes each.
"""

import argparse
import ipaddress
import json
import tempfile
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from lab import Lab
from lab.deployment import ACCOUNT, REGION, ZONES
from lab.paths import CACHE, LabError
from lab.settings import PRODUCTION

_STACK = "etcd-aws-cluster-etcd"
_SECRET = f"arn:aws:secretsmanager:{REGION}:{ACCOUNT}:secret:etcd/user"


class Reason(NamedTuple):
    """How a deployment is made to fail: by its settings, or by what happens to the account meanwhile."""

    settings: Mapping[str, str] = {}
    harm: Callable[[Lab], object] = lambda _: None
    prepare: Callable[[Lab], Mapping[str, str]] = lambda _: {}
    """Changes the account before the deployment, and returns more settings."""


def _account(settings: Mapping[str, str] | None = None, **limits: object) -> Reason:
    def prepare(lab: Lab) -> Mapping[str, str]:
        lab.control.tell("/account", **limits)
        return {}

    return Reason(settings or {}, prepare=prepare)


def own_default_key(lab: Lab) -> Mapping[str, str]:
    """Make a new key the default for EBS. Its policy names only the account."""
    lab.control.tell("/account", ebs_key=lab.client("kms").create_key()["KeyMetadata"]["Arn"])
    return {}


def plain_vpc(lab: Lab) -> Mapping[str, str]:
    """Create a VPC with EC2's defaults, and so without DNS host names. Return the settings that name it."""
    ec2 = lab.client("ec2")
    vpc = ec2.create_vpc(CidrBlock=lab.state.cidr)["Vpc"]["VpcId"]
    table = ec2.describe_route_tables(Filters=[{"Name": "vpc-id", "Values": [vpc]}])["RouteTables"][0]["RouteTableId"]
    subnets = [
        ec2.create_subnet(VpcId=vpc, CidrBlock=str(part), AvailabilityZone=zone)["Subnet"]["SubnetId"]
        for part, zone in zip(ipaddress.ip_network(lab.state.cidr).subnets(2), ZONES, strict=False)
    ]
    for subnet in subnets:
        ec2.associate_route_table(RouteTableId=table, SubnetId=subnet)
    return {"etcd:vpc_id": vpc, "etcd:subnet_ids": ",".join(subnets)}


def _fault(action: str, **how: object) -> Reason:
    return Reason(harm=lambda lab: lab.control.tell("/faults", action=action, count=10_000, **how))


def _open_members_role(lab: Lab) -> None:
    """Let the whole account assume the members' role as soon as it exists, as a company's automation might."""
    iam = lab.client("iam")

    def roles() -> list[str]:
        return [each["RoleName"] for each in iam.list_roles()["Roles"] if "MembersRole" in each["RoleName"]]

    lab.wait_for(lambda: bool(roles()), 900, "the members' role")
    principals = {"Service": "ec2.amazonaws.com", "AWS": f"arn:aws:iam::{ACCOUNT}:root"}
    trust = {"Statement": [{"Effect": "Allow", "Principal": principals, "Action": "sts:AssumeRole"}]}
    iam.update_assume_role_policy(RoleName=roles()[0], PolicyDocument=json.dumps(trust))


REASONS = {
    # The lab has no routes. In their place, a service does not answer.
    "no-way-out": _fault("s3:ListAllMyBuckets", delay_s=30),
    "no-endpoint": _fault("autoscaling:CompleteLifecycleAction", delay_s=30),
    "permission": _fault("ssm:PutParameter", code="AccessDeniedException"),
    "role": Reason(harm=_open_members_role),
    "etcd-address": Reason({"etcd:etcd_url": "s3://archives/etcd.tar.gz"}),
    "memory": _account(function_memory_mib=512),
    "zones": _account(missing_types={"m7g.medium": ZONES}),
    "quota": _account({"etcd:instance_type": "t4g.small"}, vcpus=5),
    "free-plan": _account(free_plan=True),
    "client-role": Reason({"etcd:auth": "manual", "etcd:client_roles": "misspelled"}),
    "ebs-key": Reason(prepare=own_default_key),
    "vpc-dns": Reason(prepare=plain_vpc),
    "secret": Reason({"etcd:auth": "manual", "etcd:etcd_user_secret_arn": _SECRET}),
}


def fail(reason: Reason, lab: Lab) -> tuple[float, str]:
    """Deploy, and return the seconds from the stack's first event to its first failure, and that failure's message.

    Raises:
        LabError: The deployment did not fail, an instance has launched, or the stack did not roll back.
    """
    settings = {**reason.settings, **reason.prepare(lab)}
    with ThreadPoolExecutor() as pool:
        harmed = pool.submit(reason.harm, lab)
        with suppress(LabError):
            lab.deploy(settings)
        harmed.result()
    pages = lab.client("cloudformation").get_paginator("describe_stack_events").paginate(StackName=_STACK)
    events: list[Any] = [each for page in pages for each in page["StackEvents"]][::-1]
    if events[-1]["ResourceStatus"] != "ROLLBACK_COMPLETE" or lab.hosts():
        raise LabError(f"the stack is {events[-1]['ResourceStatus']}, and {len(lab.hosts())} instances have launched")
    failed = next(each for each in events if each["ResourceStatus"] == "CREATE_FAILED")
    return (failed["Timestamp"] - events[0]["Timestamp"]).total_seconds(), failed["ResourceStatusReason"]


def main() -> None:
    """Print a table in Markdown."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("reasons", nargs="*", metavar="REASON", help=f"default: all of {', '.join(REASONS)}")
    names = parser.parse_args().reasons or list(REASONS)
    if unknown := [name for name in names if name not in REASONS]:
        parser.error(f"got {', '.join(unknown)}, expected some of {', '.join(REASONS)}")
    print("| reason | fails after | message |\n|---|---|---|")
    for name in names:
        reason = REASONS[name]._replace(settings={**PRODUCTION, **REASONS[name].settings})
        with tempfile.TemporaryDirectory(dir=CACHE) as folder, Lab(Path(folder)) as lab:
            seconds, message = fail(reason, lab)
        print(f"| {name} | {seconds:.0f} s | {message} |", flush=True)


if __name__ == "__main__":
    main()
