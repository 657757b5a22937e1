"""A first deployment in an account with all limits at once. The tests run in the order written."""

from __future__ import annotations

import json

import pytest

from benchmarks.first_deployment import Reason, fail, own_default_key, plain_vpc
from lab import Lab
from lab.deployment import ACCOUNT, ZONES
from lab.paths import LabError
from tests.end_to_end.conftest import SETTINGS, SETTLE_S

pytestmark = [pytest.mark.end_to_end, pytest.mark.real_etcd, pytest.mark.timeout(900)]

SCALING = f"arn:aws:iam::{ACCOUNT}:role/aws-service-role/autoscaling.amazonaws.com/AWSServiceRoleForAutoScaling"
FITTING = {"etcd:instance_type": "t4g.small", "etcd:size": "1"}


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with Lab(tmp_path_factory.mktemp("strict")) as lab:
        missing = {"t4g.small": ZONES[:1]}
        lab.control.tell("/account", function_memory_mib=512, vcpus=5, free_plan=True, missing_types=missing)
        own_default_key(lab)
        yield lab


@pytest.fixture(scope="module")
def settings(lab):
    return {**SETTINGS, **plain_vpc(lab), "etcd:function_memory_mib": "512"}


def stack(lab):
    return lab.client("cloudformation").describe_stacks(StackName="etcd-aws-cluster-etcd")["Stacks"][0]


def test_the_first_try_names_everything_that_cannot_work(lab, settings):
    _, message = fail(Reason(settings), lab)
    assert "free plan, which cannot launch m7g.medium. Set etcd:instance_type to t4g.small" in message
    assert "Allow the role AWSServiceRoleForAutoScaling in its key policy" in message
    assert f"modify-vpc-attribute --vpc-id {settings['etcd:vpc_id']} --enable-dns-hostnames" in message


def test_with_the_remedies_it_works_and_warns_of_the_rest(lab, settings):
    key, kms = lab.control.tell("/account")["ebs_key"], lab.client("kms")
    policy = json.loads(kms.get_key_policy(KeyId=key, PolicyName="default")["Policy"])
    policy["Statement"].append({"Effect": "Allow", "Principal": {"AWS": SCALING}, "Action": "kms:*", "Resource": "*"})
    kms.put_key_policy(KeyId=key, PolicyName="default", Policy=json.dumps(policy))
    lab.client("ec2").modify_vpc_attribute(VpcId=settings["etcd:vpc_id"], EnableDnsHostnames={"Value": True})
    denial = {"action": "autoscaling:CompleteLifecycleAction", "code": "AccessDenied", "status": 403}
    lab.control.tell("/faults", **denial)  # the first call is that for a group that does not exist yet
    # The CDK CLI has protected the stack of the failed attempt too, and has to delete it before the next one.
    assert stack(lab)["EnableTerminationProtection"]
    lab.disable_deletion_protection()

    lab.deploy(settings | FITTING)

    (warnings,) = (each["OutputValue"] for each in stack(lab)["Outputs"] if each["OutputKey"] == "PreflightWarnings")
    assert f"EC2 does not offer t4g.small in {ZONES[0]}, so no member can run there" in warnings
    assert "CompleteLifecycleAction returned AccessDenied before the group existed" in warnings
    lab.etcdctl.run("put", "orders", "kept")


def test_no_alarm_fires_for_the_new_cluster(lab):
    def state_of(name):
        return next(state for alarm, state in lab.control.tell("/alarms").items() if f"Monitoring{name}" in alarm)

    lab.run_now(SETTLE_S)
    lab.wait_for(lambda: state_of("NoLeader") == "OK", SETTLE_S, "the controller's metrics")
    assert not [name for name, state in lab.control.tell("/alarms").items() if state == "ALARM"]
    assert state_of("BackupUnproven") == "INSUFFICIENT_DATA"


def test_a_wrong_archive_is_refused_while_the_cluster_is_stopped(lab, settings):
    lab.scale(0)
    lab.wait_for(lambda: not lab.instances(), SETTLE_S, "the cluster to stop")
    final = json.loads(lab.ssm.get_parameter(Name="/etcd-aws-cluster/etcd/last-snapshot")["Parameter"]["Value"])
    assert not final.get("skipped"), "512 MB are enough to verify it"

    with pytest.raises(LabError, match=r"The cluster is stopped.*s3://archives/etcd.tar.gz does not exist"):
        lab.deploy(settings | FITTING | {"etcd:etcd_url": "s3://archives/etcd.tar.gz"})

    assert stack(lab)["StackStatus"] == "UPDATE_ROLLBACK_COMPLETE"
    lab.scale(1)
    lab.wait_in_service(1, SETTLE_S)
    assert lab.etcdctl.run("get", "orders", "--print-value-only").strip() == "kept"
