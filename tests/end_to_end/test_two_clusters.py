"""Two clusters of one app in one account. Each has its own controller, and neither affects the other."""

import json
import time
from collections.abc import Iterator
from typing import Any

import pytest

from etcd_aws.__main__ import main
from lab import Lab
from lab.deployment import ACCOUNT, aws_environment
from tests.support.lab_harness import SETTINGS, SETTLE_S, networks

pytestmark = [pytest.mark.end_to_end, pytest.mark.real_etcd, pytest.mark.timeout(600)]

NAMES = ("orders", "users")


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with Lab(tmp_path_factory.mktemp("two")) as made:
        entries = [
            {"cluster_name": name, "size": 1, "vpc_cidr": str(network)}
            for name, network in zip(NAMES, networks(made), strict=False)
        ]
        made.client("s3").create_bucket(Bucket="shared")
        made.client("s3").put_bucket_versioning(Bucket="shared", VersioningConfiguration={"Status": "Enabled"})
        made.hold_backup_schedules()  # a test compares the last backups with those that it has taken
        settings = SETTINGS | {"etcd:backup_bucket": "shared"}
        made.deploy(settings | {"etcd:clusters": json.dumps(entries)})
        for name in NAMES:
            made.wait_in_service(1, SETTLE_S, name)
        yield made


def record(lab: Lab, name: str) -> dict[str, Any]:
    (found,) = lab.client("ssm").get_parameters(Names=[f"/etcd-aws-cluster/{name}/record"])["Parameters"]
    parsed: dict[str, Any] = json.loads(found["Value"])
    return parsed


def test_each_cluster_has_its_own_stack_queue_controller_and_dns_name(lab: Lab) -> None:
    stacks = {each["StackName"] for each in lab.client("cloudformation").describe_stacks()["Stacks"]}
    assert {f"etcd-aws-cluster-{name}" for name in NAMES} <= stacks
    assert len(lab.sqs.list_queues()["QueueUrls"]) == 2 * len(NAMES)
    functions = [each["FunctionName"] for each in lab.client("lambda").list_functions()["Functions"]]
    assert sum("ControllerFunction" in name for name in functions) == len(NAMES)
    zones = {each["Name"] for each in lab.client("route53").list_hosted_zones()["HostedZones"]}
    assert zones == {f"{name}.etcd.internal." for name in NAMES}


def test_each_cluster_forms_and_scales_independently(lab: Lab) -> None:
    before = record(lab, "users")
    lab.autoscaling.set_desired_capacity(AutoScalingGroupName="orders", DesiredCapacity=3)
    lab.wait_in_service(3, SETTLE_S, "orders")
    orders, users = (record(lab, name) for name in NAMES)
    assert {member["instance"] for member in orders["members"]} == set(lab.instances("orders"))
    assert users["members"] == before["members"]
    assert {member["instance"] for member in users["members"]} == set(lab.instances("users"))
    assert orders["cluster_id"] != users["cluster_id"]


def test_each_cluster_finds_its_own_newest_backup_in_a_shared_bucket(lab: Lab, monkeypatch, capsys) -> None:
    for name, value in aws_environment(lab.state.aws_endpoint).items():
        monkeypatch.setenv(name, value)

    def run(*words: str) -> str:
        main(words)
        return capsys.readouterr().out

    taken, questions = {}, []
    for name in NAMES:
        (taken[name],) = json.loads(run("backup", name, "-o", "json"))
        now = int(time.time())
        lab.wait_for(lambda now=now: int(time.time()) > now, SETTLE_S, "the next second")
    monkeypatch.setattr("builtins.input", lambda question: questions.append(question) or "no")
    for name in NAMES:
        assert json.loads(run("status", name, "-o", "json"))["backup"]["time"] == taken[name]["time"]
        assert f"Snapshot: manual.db@{taken[name]['time']}" in run("restore", name)
    by_time = run("restore", "orders", taken["users"]["time"])
    assert f"Snapshot: manual.db@{taken['orders']['time']}" in by_time
    assert f"(from the cluster '{ACCOUNT}/us-east-1/users')" in run("backup", "orders", "--list")
    run("restore", "orders", f"manual.db@{taken['users']['time']}")
    assert f"with the data of the cluster '{ACCOUNT}/us-east-1/users'" in questions[-1]


def test_a_third_cluster_forms_in_the_subnets_and_hosted_zone_of_a_users_app_and_is_deleted_with_it(lab: Lab) -> None:
    lab.deploy({**SETTINGS, "etcd:size": "1", "etcd:vpc_cidr": str(networks(lab)[2])}, example="own_things")
    lab.wait_in_service(1, SETTLE_S, "Orders")
    (stack,) = lab.client("cloudformation").describe_stacks(StackName="Shop")["Stacks"]
    assert "https://orders.shop.internal:2379" in {each["OutputValue"] for each in stack["Outputs"]}
    (group,) = lab.autoscaling.describe_auto_scaling_groups(AutoScalingGroupNames=["Orders"])["AutoScalingGroups"]
    subnets = lab.client("ec2").describe_subnets(SubnetIds=group["VPCZoneIdentifier"].split(","))["Subnets"]
    tags = [{tag["Key"]: tag["Value"] for tag in each["Tags"]} for each in subnets]
    assert {each["aws-cdk:subnet-name"] for each in tags} == {"Data"}

    assert_destroy_deletes_only_the_users_stack(lab)


def assert_destroy_deletes_only_the_users_stack(lab: Lab) -> None:
    lab.client("cloudformation").update_termination_protection(StackName="Shop", EnableTerminationProtection=False)
    with pytest.MonkeyPatch.context() as patch:
        for name, value in aws_environment(lab.state.aws_endpoint).items():
            patch.setenv(name, value)
        assert main(["destroy", "users", "--stack", "Shop", "--yes"]) == 2
        assert main(["destroy", "Orders", "--stack", "Shop", "--yes"]) == 0

    groups = lab.autoscaling.describe_auto_scaling_groups()["AutoScalingGroups"]
    assert {group["AutoScalingGroupName"] for group in groups} == set(NAMES)
