"""An account with all limits at once. A trial runs in its VPC, also without GitHub, and grows into production.

The tests run in the order written. The hosts and the restore test download etcd here, unlike in other labs, and the
functions have an older boto3. Every role is denied uploads without an encryption header.
"""

import hashlib
import json
import os
import platform
import re
import subprocess
import sys
import tarfile
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import SimpleNamespace

import pytest

from benchmarks.first_deployment import own_default_key, plain_vpc
from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED, TESTED
from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.api.names import METRICS_NAMESPACE, stack_name
from lab import Lab
from lab.crashes import raise_if_crashed
from lab.deployment import ACCOUNT, ZONES, aws_environment, function_platform
from lab.paths import ROOT, LabError
from lab.settings import without
from lab.setup import older_sdk, python_path
from tests.support.aws_cli import aws_cli
from tests.support.guardrails import ENCRYPTION_HEADER_REQUIRED
from tests.support.lab_harness import SETTINGS, SETTLE_S, TIMEOUTS, LabHarness

pytestmark = [pytest.mark.end_to_end, pytest.mark.real_etcd, pytest.mark.timeout(900)]

SCALING = f"arn:aws:iam::{ACCOUNT}:role/aws-service-role/autoscaling.amazonaws.com/AWSServiceRoleForAutoScaling"
IS_X86 = platform.machine() == "x86_64"
# The functions' processor, so that they can run the hosts' archive.
FREE_TYPE, PROCESSOR = ("t3.small", "amd64") if IS_X86 else ("t4g.small", "arm64")
# In place of the default type, which has the other processor. Both have one vCPU.
PRODUCTION_TYPE = {"etcd:instance_type": "m7a.medium"} if IS_X86 else {}
UNFITTING = {
    "etcd:function_memory_mib": "512",  # otherwise the function that checks the rest cannot be created
    "etcd:instance_type": "m7g.large",
    "etcd:clients": json.dumps([{"role": "lab-oparator", "user": "admin", "admin": True}, {"role": "Admin"}]),
}
REMEDIES = (
    "The IAM role lab-oparator does not exist. Correct its name",
    f"has the ARN arn:aws:iam::{ACCOUNT}:role/managed/Admin",
    f"EC2 does not offer m7g.large in {', '.join(ZONES)}",
    "free plan, which cannot launch m7g.large. Set etcd:instance_type to t4g.small",
    "request-service-quota-increase",
    "Allow the role AWSServiceRoleForAutoScaling in the key's policy",
)


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with Lab(tmp_path_factory.mktemp("strict")) as lab:
        missing = {"t4g.small": ZONES, "m7g.large": ZONES} | {FREE_TYPE: ZONES[:1]}  # so init chooses FREE_TYPE
        lab.control.tell("/account", function_memory_mib=512, vcpus=5, free_plan=True, missing_types=missing)
        lab.control.tell("/account", function_sdk=str(older_sdk()))
        lab.control.tell("/account", guardrail=ENCRYPTION_HEADER_REQUIRED)
        own_default_key(lab)
        lab._make_roles()
        trust = json.dumps({"Statement": [{"Effect": "Allow", "Principal": {"AWS": "*"}, "Action": "sts:AssumeRole"}]})
        lab.client("iam").create_role(RoleName="Admin", Path="/managed/", AssumeRolePolicyDocument=trust)
        yield lab


@pytest.fixture(scope="module")
def github(lab, tmp_path_factory):
    """A server with an archive whose programs run the lab's etcd."""
    root, version = tmp_path_factory.mktemp("github"), TESTED[RECOMMENDED]
    programs = root / f"etcd-io/etcd/releases/download/v{version}/etcd-v{version}-linux-{PROCESSOR}"
    programs.mkdir(parents=True)
    for name in ("etcd", "etcdctl", "etcdutl"):
        (programs / name).write_text(f'#!/bin/sh\nexec "{Path(lab.state.etcd).with_name(name)}" "$@"\n')
        (programs / name).chmod(0o755)
    archive = Path(f"{programs}.tar.gz")
    with tarfile.open(archive, "w:gz") as files:
        files.add(programs, programs.name)

    server = ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=root))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    lab.control.tell("/account", github=f"http://127.0.0.1:{server.server_port}")
    # The port stays bound, so that no other program gets it.
    with server:
        yield SimpleNamespace(sha256=hashlib.sha256(archive.read_bytes()).hexdigest(), switch_off=archive.unlink)
        server.shutdown()


@pytest.fixture(scope="module")
def vpc(lab):
    return plain_vpc(lab)


def init(lab, vpc, folder, option):
    """Run init as the administrator with its default answers, and return its settings as context."""
    command = [sys.executable, "-m", "etcd_aws", "init", "trial", option, "--vpc-id", vpc["etcd:vpc_id"]]
    environment = lab.operator_environment() | {"PYTHONPATH": python_path(ROOT)}
    subprocess.run(command, cwd=folder, env=environment, stdin=subprocess.DEVNULL, check=True)
    return as_context({f"etcd:{name}": value for name, value in json.loads((folder / "etcd.json").read_text()).items()})


def as_context(settings):
    return {key: value if isinstance(value, str) else json.dumps(value) for key, value in settings.items()}


@pytest.fixture(scope="module")
def for_the_lab(github, vpc):
    # The VPC has no NAT gateway from which the stack could choose the subnets.
    return TIMEOUTS | {"etcd:subnet_ids": vpc["etcd:subnet_ids"], "etcd:etcd_sha256": github.sha256}


@pytest.fixture(scope="module")
def settings(lab, vpc, for_the_lab, tmp_path_factory):
    return init(lab, vpc, tmp_path_factory.mktemp("trial"), "--trial") | for_the_lab


def stack(lab):
    return lab.client("cloudformation").describe_stacks(StackName=stack_name("trial"))["Stacks"][0]


def assert_nothing_slow_was_created(lab, cluster):
    pages = lab.client("cloudformation").get_paginator("describe_stack_events").paginate(StackName=stack_name(cluster))
    started = set(map(tuple, pages.search("StackEvents[].[ResourceType, LogicalResourceId]")))
    assert [name for kind, name in started if kind.startswith("AWS::EC2::")] == []
    (function,) = (name for kind, name in started if kind == "AWS::Lambda::Function")
    assert function.startswith("Rehearsal")


def test_the_memory_limit_fails_the_first_function_and_both_cdk_and_status_name_the_remedy(lab):
    # The labs share each synthesis. With a tag of its own, this one is made while the stack does not exist.
    with pytest.raises(LabError, match=r"(?s)MemorySize.*512"):
        lab.deploy(SETTINGS | {"etcd:tags": "account=new"}, cdk_cli=True)

    assert "set etcd:function_memory_mib to the limit" in (lab.directory / "cdk.log").read_text()
    assert_nothing_slow_was_created(lab, "etcd")
    assert "Set etcd:function_memory_mib to 512" in " ".join(lab.try_etcd_aws("status").stderr.split())
    lab.disable_deletion_protection()


def test_cdk_deploy_shows_every_remedy_before_the_vpc_exists(lab):
    with pytest.raises(LabError) as failure:
        lab.deploy(SETTINGS | UNFITTING, cdk_cli=True)

    assert [remedy for remedy in REMEDIES if remedy not in str(failure.value)] == []
    assert_nothing_slow_was_created(lab, "etcd")


@pytest.mark.skipif(not IS_X86, reason="PyPI has the AWS CLI for no other processor")
def test_the_template_shows_every_remedy_before_a_function_is_in_the_vpc(lab, vpc, tmp_path):
    path = os.pathsep.join([str(aws_cli()), str(Path(sys.executable).parent), os.environ["PATH"]])
    environment = os.environ | aws_environment(lab.state.aws_endpoint) | {"PATH": path}
    run = partial(subprocess.run, cwd=tmp_path, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    settings = SETTINGS | UNFITTING | vpc | function_platform() | {"etcd:cluster_name": "orders"}
    (tmp_path / "etcd.json").write_text(json.dumps(settings))
    instructions = run(["etcd-aws", "template", "orders"], check=True).stdout.decode()

    deployment = run(["sh", "-c", re.findall("aws cloudformation deploy .*", instructions)[0]])

    assert deployment.returncode
    reason = run(["sh", "-c", re.findall("etcd-aws status .*", instructions)[0]])
    raise_if_crashed(reason.stdout.decode())
    screen = " ".join(reason.stdout.decode().split())
    dns = f"modify-vpc-attribute --vpc-id {vpc['etcd:vpc_id']} --enable-dns-hostnames"
    assert [remedy for remedy in (*REMEDIES, dns) if remedy not in screen] == [], screen
    assert_nothing_slow_was_created(lab, "orders")


def test_init_and_the_remedy_for_dns_give_a_working_trial_in_the_users_vpc(lab, vpc, settings):
    lab.client("ec2").modify_vpc_attribute(VpcId=vpc["etcd:vpc_id"], EnableDnsHostnames={"Value": True})
    denial = {"action": "autoscaling:CompleteLifecycleAction", "code": "AccessDenied", "status": 403}
    lab.control.tell("/faults", **denial)  # the first call is that for a group that does not exist yet

    lab.deploy(settings, cdk_cli=True)

    (warnings,) = (each["OutputValue"] for each in stack(lab)["Outputs"] if each["OutputKey"] == "PreflightWarnings")
    assert f"EC2 does not offer {FREE_TYPE} in {ZONES[0]}, so no member can run there" in warnings
    assert "CompleteLifecycleAction returned AccessDenied, which may be harmless" in warnings
    assert "could not be" not in warnings
    assert set(lab.group()["VPCZoneIdentifier"].split(",")) == set(vpc["etcd:subnet_ids"].split(","))
    lab.etcdctl.run("put", "orders", "kept")


def test_the_trial_publishes_no_metric_and_has_no_alarm_but_a_status(lab):
    lab.run_now(SETTLE_S)

    assert "trial is healthy" in lab.etcd_aws("status")
    assert lab.control.tell("/alarms") == {}
    assert lab.client("cloudwatch").list_metrics(Namespace=METRICS_NAMESPACE)["Metrics"] == []
    assert not [line for line in lab.function_log() if "CloudWatchMetrics" in line]


def assert_new_member_has_the_data(lab, old):
    lab.wait_for(lambda: set(old).isdisjoint(lab.instances()), SETTLE_S, "the old instance to leave")
    lab.wait_in_service(1, SETTLE_S)
    assert lab.etcdctl.run("get", "orders", "--print-value-only").strip() == "kept"
    (instance,) = lab.instances()
    downloads = re.findall(r"downloading (\S+)", (lab.folder(instance) / "setup.log").read_text())
    assert sorted(Path(url).suffix for url in downloads) == [".gz", ".pyz"]
    assert all(re.match(r"s3://[^/]*archives", url) for url in downloads), downloads


def test_a_member_is_replaced_without_github(lab, github):
    github.switch_off()
    old = lab.instances()
    lab.refresh()
    assert_new_member_has_the_data(lab, old)


def test_a_wrong_archive_is_refused_while_the_cluster_is_stopped_and_it_starts_without_github(lab, settings):
    lab.scale(0)
    lab.wait_for(lambda: not lab.instances(), SETTLE_S, "the cluster to stop")
    final = json.loads(lab.ssm.get_parameter(Name="/etcd-aws-cluster/trial/last-snapshot")["Parameter"]["Value"])
    assert not final.get("skipped"), "512 MB and the copy of etcd are enough to verify it"

    with pytest.raises(LabError, match=r"The cluster is stopped.*s3://archives/etcd.tar.gz does not exist"):
        lab.deploy(settings | {"etcd:etcd_url": "s3://archives/etcd.tar.gz"})

    assert stack(lab)["StackStatus"] == "UPDATE_ROLLBACK_COMPLETE"
    lab.scale(1)
    assert_new_member_has_the_data(lab, ())


def test_a_restore_needs_neither_github_nor_the_vcpus_of_two_clusters(lab):
    (snapshot,) = json.loads(lab.etcd_aws("backup", "--output", "json"))
    lab.etcdctl.run("put", "orders", "overwritten")
    old = lab.instances()
    lab.control.tell("/account", vcpus=2)  # those of one instance

    lab.etcd_aws("restore", f"{snapshot['key']}@{snapshot['time']}", "--yes")

    assert_new_member_has_the_data(lab, old)


def lift_the_limits(lab):
    """Upgrade the plan, raise Lambda's memory, and repair the default key's policy. Five vCPUs are enough."""
    lab.control.tell("/account", free_plan=False, function_memory_mib=3008, vcpus=5)
    key = lab.control.tell("/account")["ebs_key"]
    kms = lab.client("kms")
    policy = json.loads(kms.get_key_policy(KeyId=key, PolicyName="default")["Policy"])
    policy["Statement"].append({"Effect": "Allow", "Principal": {"AWS": SCALING}, "Action": "kms:*", "Resource": "*"})
    kms.put_key_policy(KeyId=key, PolicyName="default", Policy=json.dumps(policy))


def edited_as_in(step, settings):
    """Delete the settings that a step of the manual names, and add those in its snippet."""
    remaining = without(settings, *re.findall(r"`etcd:(\w+)`", step))
    for snippet in re.findall(r"```json(.*?),\s*```", step, re.DOTALL):
        remaining |= as_context(json.loads(f"{{{snippet}}}"))
    return remaining


def test_the_trial_grows_into_production_with_its_data_as_the_manual_says(lab, vpc, settings, for_the_lab, tmp_path):
    page = (ROOT / "docs" / "deploy.md").read_text("utf-8")
    section = page.partition("# Grow it into production\n")[2].partition("\n##")[0]
    _, limits_step, instance_step, size_step, _checklist = re.split(r"^\d\. ", section, flags=re.MULTILINE)
    lift_the_limits(lab)
    old = lab.instances()

    larger = edited_as_in(instance_step, edited_as_in(limits_step, settings))
    lab.deploy(larger | PRODUCTION_TYPE)
    assert_new_member_has_the_data(lab, old)

    grown = edited_as_in(size_step, larger)
    lab.deploy(grown | PRODUCTION_TYPE)
    LabHarness(lab).settle(3)

    assert lab.etcdctl.run("get", "orders", "--print-value-only").strip() == "kept"
    assert len({instance["AvailabilityZone"] for instance in lab.group()["Instances"]}) == len(ZONES)
    assert stack(lab)["EnableTerminationProtection"]
    assert without(grown, "alarm_email") == init(lab, vpc, tmp_path, "--production") | for_the_lab


def test_no_new_alarm_fires_for_the_grown_cluster(lab):
    def state_of(name):
        return next(state for alarm, state in lab.control.tell("/alarms").items() if f"Monitoring{name}" in alarm)

    lab.run_now(SETTLE_S)
    lab.wait_for(lambda: state_of("NoLeader") == "OK", SETTLE_S, "the controller's metrics")
    assert not [name for name, state in lab.control.tell("/alarms").items() if state == "ALARM"]

    # BackupUnproven is evaluated only after its warm-up. It would then fire, unless its metric has a first value.
    assert state_of("BackupUnproven") == "INSUFFICIENT_DATA"
    assert lab.client("cloudwatch").list_metrics(MetricName=Metric.BACKUP_KEYS)["Metrics"]


def test_the_stack_is_deleted_with_its_filled_bucket(lab, github):
    s3, stacks = lab.client("s3"), lab.client("cloudformation")

    def buckets():
        return [bucket["Name"] for bucket in s3.list_buckets()["Buckets"] if "archives" in bucket["Name"]]

    (bucket,) = buckets()
    keys = [stored["Key"] for stored in s3.list_objects_v2(Bucket=bucket)["Contents"]]
    assert f"{github.sha256}.tar.gz" in keys
    assert sorted(Path(key).suffix for key in keys) == [".gz", ".pyz"]
    lab.disable_deletion_protection()

    stacks.delete_stack(StackName=stack_name("trial"))

    patience = {"Delay": 1, "MaxAttempts": 480}
    stacks.get_waiter("stack_delete_complete").wait(StackName=stack_name("trial"), WaiterConfig=patience)
    assert buckets() == []
