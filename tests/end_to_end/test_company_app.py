"""The construct in company_app.py. The real CDK CLI synthesizes that app, and does its lookups in the lab."""

import json
from pathlib import Path

import pytest

from etcd_aws_cluster.api.names import backup_name
from lab import Lab
from lab.deployment import REGION
from lab.existing_vpc import create_vpc
from lab.paths import LabError
from tests.end_to_end.kept_credentials import KeptCredentials, read_secret
from tests.support.lab_harness import SETTINGS, SETTLE_S, LabHarness

pytestmark = [pytest.mark.end_to_end, pytest.mark.real_etcd, pytest.mark.timeout(1200)]

APP = Path(__file__).with_name("company_app.py")
ZONE = "company.internal"
KEY = "/shop/order"


@pytest.fixture
def lab(tmp_path):
    with Lab(tmp_path) as lab:
        yield lab


@pytest.fixture
def deploy(lab):
    """Create the company's VPC and zone, and return a function that deploys the app."""
    vpc_id = create_vpc(lab.client("ec2"), lab.state.cidr).vpc_id
    lab.client("route53").create_hosted_zone(
        Name=ZONE,
        CallerReference=ZONE,
        VPC={"VPCRegion": REGION, "VPCId": vpc_id},
        HostedZoneConfig={"PrivateZone": True},
    )
    settings = SETTINGS | {"etcd:size": "1", "etcd:vpc_id": vpc_id, "etcd:dns_zone_name": ZONE}

    def deploy(construct_id, cluster_name):
        lab.deploy(settings | {"construct_id": construct_id, "etcd:cluster_name": cluster_name}, app=APP)

    return deploy


def cluster_resources(lab):
    """Return what a refused deployment must leave as it is."""
    groups = lab.autoscaling.describe_auto_scaling_groups()["AutoScalingGroups"]
    functions = lab.client("lambda").list_functions()["Functions"]
    return {
        "groups": [group["AutoScalingGroupName"] for group in groups],
        "functions": {function["FunctionName"]: function["Role"] for function in functions},
        "instances": lab.instances(),
        "records": LabHarness(lab).dns_records(),
        "secret": read_secret(lab, "shop"),
    }


def test_the_cluster_is_restored_and_survives_both_kinds_of_renaming(lab, deploy):
    deploy("Orders", "orders")
    lab.wait_in_service(1, SETTLE_S)
    lab.run_now(SETTLE_S)  # this run enables authentication, unless an earlier one has
    shop = KeptCredentials.from_secret(lab, "shop", read_secret(lab, "shop"))

    lab.etcdctl.run("put", KEY, "saved")
    (snapshot,) = json.loads(lab.etcd_aws("backup", "-o", "json"))
    lab.etcdctl.run("put", KEY, "overwritten")
    lab.etcd_aws("restore", f"manual.db@{snapshot['version']}", "--yes")
    LabHarness(lab).settle(1)
    lab.run_now(SETTLE_S)
    assert shop.read(KEY) == "saved"

    before = cluster_resources(lab)
    assert ":role/teams/" in before["functions"][backup_name("orders")]
    assert before["records"][f"orders.{ZONE}.", "A"]

    refusals = {"orders-prod": "would delete orders .* empty cluster orders-prod", "orders": "already exists"}
    for cluster_name, refusal in refusals.items():
        with pytest.raises(LabError, match=refusal):
            deploy("OrdersProd", cluster_name)

        (stack,) = lab.client("cloudformation").describe_stacks(StackName="Data")["Stacks"]
        assert stack["StackStatus"] == "UPDATE_ROLLBACK_COMPLETE"
        assert cluster_resources(lab) == before
        lab.run_now(SETTLE_S)  # the controller would now apply a changed secret to etcd's user
        assert shop.read(KEY) == "saved"
        assert shop.accepts_password()
