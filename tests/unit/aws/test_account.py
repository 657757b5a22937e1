"""What the preflight check finds in an account: it refuses only what cannot work, and warns of the rest.

Also tests lambda_src/etcd_aws_cluster/aws/routes.py.
"""

import functools
import io
import json
from types import SimpleNamespace

import pytest

from etcd_aws_cluster.aws.account import Account
from tests.support.aws_stubs import SESSION

KEY = "arn:aws:kms:eu-west-1:111122223333:key/1"
ROLE = "arn:aws:iam::111122223333:role/aws-service-role/autoscaling.amazonaws.com/AWSServiceRoleForAutoScaling"
PROPERTIES = {"Group": "etcd", "Subnets": ["subnet-1"], "InstanceType": "t4g.small", "Size": "3", "DefaultKey": "true"}
PROPERTIES |= {"Zone": "new", "AccountId": "111122223333"}
RUNNING = {
    "InstanceType": "m5.large",
    "CpuOptions": {"CoreCount": 1, "ThreadsPerCore": 2},
    "Placement": {"Tenancy": "default"},
}
TYPE = {"VCpuInfo": {"DefaultVCpus": 2}, "ProcessorInfo": {"SupportedArchitectures": ["arm64"]}}
SUBNET = {"VpcId": "vpc-1", "OwnerId": "111122223333"}
DENIED = ("AccessDeniedException", "")


def offered(*zones):
    return {"DescribeInstanceTypeOfferings": {"InstanceTypeOfferings": [{"Location": each} for each in zones]}}


def quota(vcpus, **running):
    instances = {"Reservations": [{"Instances": [RUNNING | running]}]}
    return {"GetServiceQuota": {"Quota": {"Value": vcpus}}, "DescribeInstances": instances}


def plan(kind, *, is_eligible):
    types = {"InstanceTypes": [TYPE | {"FreeTierEligible": is_eligible}]}
    return {"GetAccountPlanState": {"accountPlanType": kind}, "DescribeInstanceTypes": types}


def key(principal="arn:aws:iam::111122223333:root", *grantees, manager="CUSTOMER", effect="Allow"):
    return {
        "GetEbsDefaultKmsKeyId": {"KmsKeyId": KEY},
        "DescribeKey": {"KeyMetadata": {"Arn": KEY, "KeyManager": manager}},
        "GetKeyPolicy": {"Policy": json.dumps({"Statement": {"Effect": effect, "Principal": {"AWS": principal}}})},
        "ListGrants": {"Grants": [{"GranteePrincipal": each} for each in grantees]},
    }


def dns(*, support=True, hostnames=True):
    values = {"EnableDnsSupport": {"Value": support}, "EnableDnsHostnames": {"Value": hostnames}}
    return {"DescribeVpcAttribute": values}


def image(*processors):
    return {
        "DescribeImages": {"Images": [{"Architecture": each, "RootDeviceName": "/dev/xvda"} for each in processors]}
    }


FINE = {
    "DescribeSubnets": {"Subnets": [SUBNET | {"AvailabilityZone": zone} for zone in "ab"]},
    "GetEbsDefaultKmsKeyId": {"KmsKeyId": "alias/aws/ebs"},
    **offered("a", "b", "c") | quota(10) | plan("PAID", is_eligible=False) | dns() | image("arm64"),
}
SHARED = {"DescribeSubnets": {"Subnets": [SUBNET | {"AvailabilityZone": "a", "OwnerId": "444455556666"}]}}
IMAGE = {"Image": "ami-1", "RootDevice": "/dev/xvda", "RootVolumeGib": "20"}
answers = {}


@functools.cache
def client(service):
    """A client that checks its requests against AWS's model, and answers from ``answers``."""

    def answer(model, **_):
        if isinstance(answers[model.name], tuple):
            code, message = answers[model.name]
            return SimpleNamespace(status_code=400), {"Error": {"Code": code, "Message": message}}
        return SimpleNamespace(status_code=200), answers[model.name]

    made = SESSION.client(service)
    made.meta.events.register("before-call", answer)
    return made


@pytest.fixture(autouse=True)
def slept(monkeypatch):
    """Record each sleep, and advance a fake clock by it."""
    slept = []
    monkeypatch.setattr("time.sleep", slept.append)
    monkeypatch.setattr("time.monotonic", lambda: sum(slept))
    return slept


def findings(changes, properties=None, *, launches_now=True):
    answers.clear()
    answers.update(FINE | changes)
    account = Account(client, PROPERTIES | (properties or {}), launches_now=launches_now)
    return [finding.to_payload() for finding in account.findings()]


@pytest.mark.parametrize(
    ("changes", "properties", "beginning"),
    [
        (offered(), {}, "EC2 does not offer t4g.small in a, b, so"),
        (offered("c"), {}, "EC2 does not offer t4g.small in a, b, so"),
        (offered("b", "c"), {}, "Warning: EC2 does not offer t4g.small in a, so"),
        (plan("FREE", is_eligible=False), {}, "The account is on AWS's free plan, which cannot launch"),
        (quota(7), {}, "3 instances of t4g.small need 6 vCPUs, and each update needs 2 more. The account's quota is 7"),
        (quota(8), {}, "Warning: 3 instances"),
        (quota(9), {}, "Warning: 3 instances"),
        (key(), {}, f"Auto Scaling is not allowed to use the account's default key for EBS, {KEY}. Allow the role"),
        (key(ROLE, effect="Deny"), {}, "Auto Scaling is not allowed to use"),
        (key(), IMAGE, "Warning: Auto Scaling is not allowed to use"),
        (key() | {"GetKeyPolicy": DENIED}, {}, f"Warning: The account's default key for EBS, {KEY}, cannot be read"),
        (dns(hostnames=False), {}, "enableDnsHostnames is false in vpc-1"),
        (dns(support=False), {}, "enableDnsSupport is false in vpc-1"),
        (dns(hostnames=False), {"Zone": "existing"}, "Warning: enableDnsHostnames is false in vpc-1"),
        (SHARED, {}, "vpc-1 belongs to account 444455556666"),
        (image("x86_64"), IMAGE, "The image ami-1 is for x86_64, but t4g.small has another"),
        (image(), IMAGE, "Warning: EC2 does not list the image ami-1"),
    ],
)
def test_each_problem_of_the_account_is_reported(changes, properties, beginning):
    (found,) = findings(changes, properties)
    assert found.startswith(beginning)


@pytest.mark.parametrize(
    ("changes", "properties"),
    [
        ({}, IMAGE),
        (plan("FREE", is_eligible=True), {}),
        (key(ROLE), {}),
        (key("*"), {}),
        (key("arn:aws:iam::111122223333:root", ROLE), {}),
        (key(manager="AWS"), {}),
        (SHARED, {"Zone": "existing"}),
        (quota(0), {"InstanceType": "x2gd.large"}),
        (quota(8, InstanceType="inf2.xlarge"), {}),
        (quota(8, InstanceType="mac2.metal"), {}),
        (quota(8, InstanceLifecycle="spot"), {}),
        (quota(8, Placement={"Tenancy": "host"}), {}),
        (quota(8, Tags=[{"Key": "aws:autoscaling:groupName", "Value": "etcd"}]), {}),
        ({"GetAccountPlanState": ("ResourceNotFoundException", "")}, {}),
        (offered("x"), {"Zones": ["x"]}),
    ],
)
def test_working_configurations_have_no_findings(changes, properties):
    assert findings(changes, properties) == []


NAT = {"DestinationCidrBlock": "0.0.0.0/0", "NatGatewayId": "nat-1"}
ENDPOINT = {"DestinationPrefixListId": "pl-1", "GatewayId": "vpce-1"}


def route_table(association, *routes):
    return {"Associations": [association], "Routes": list(routes)}


@pytest.mark.parametrize(
    ("tables", "service", "warns"),
    [
        ([route_table({"Main": True}, NAT)], "s3", True),
        ([route_table({"Main": True}, NAT, ENDPOINT), route_table({"SubnetId": "subnet-1"}, NAT)], "s3", True),
        ([route_table({"SubnetId": "subnet-1"}, NAT, ENDPOINT)], "dynamodb", True),
        ([route_table({"Main": True}, NAT), route_table({"SubnetId": "subnet-1"}, NAT, ENDPOINT)], "s3", False),
        ([route_table({"Main": True}, {"TransitGatewayId": "tgw-1"})], "s3", False),
    ],
    ids=["main table", "own table", "another endpoint", "endpoint for S3", "no NAT gateway"],
)
def test_backups_through_a_nat_gateway_get_a_warning_with_the_price(tables, service, warns):
    responses = {
        "DescribeRouteTables": {"RouteTables": tables},
        "DescribePrefixLists": {"PrefixLists": [{"PrefixListName": f"com.amazonaws.eu-west-1.{service}"}]},
    }

    messages = findings(responses, {"RouteToS3": "true"})

    warning = "Warning: Backups from subnet-1 pass through a NAT gateway, at $0.045 per GB"
    assert [message.startswith(warning) for message in messages] == ([True] if warns else [])


AMAZONS = {"PublicIpv4Pool": "amazon"}


@pytest.mark.parametrize(
    ("eighth_address", "is_refused"),
    [
        (AMAZONS, True),
        (AMAZONS | {"ServiceManaged": "alb"}, False),
        ({"PublicIpv4Pool": "ipv4pool-ec2-1"}, False),
    ],
)
def test_nat_gateways_are_refused_if_the_quota_has_no_addresses_for_them(eighth_address, is_refused):
    responses = quota(10) | {"DescribeAddresses": {"Addresses": [AMAZONS] * 7 + [eighth_address]}}

    messages = findings(responses, {"NatGateways": "3"})

    assert [message.startswith("Each NAT gateway needs") for message in messages] == ([True] if is_refused else [])
    assert all(message.endswith("--quota-code L-0263D0A3 --desired-value 11`") for message in messages)
    assert findings(responses, {"NatGateways": "3"}, launches_now=False) == []


def test_added_gateways_need_addresses_beyond_those_that_the_cluster_has():
    answers.update(quota(5) | {"DescribeAddresses": {"Addresses": [AMAZONS] * 4}})
    account = Account(client, PROPERTIES, launches_now=False)

    assert [len(list(account.added_gateway_findings(count))) for count in (1, 2)] == [0, 1]


def test_addresses_that_cannot_be_read_are_only_a_warning():
    (message,) = findings({"DescribeAddresses": DENIED}, {"NatGateways": "3"})
    assert message.startswith("Warning: The quota of Elastic IP addresses could not be checked")


def test_the_advice_for_the_quota_includes_a_replacement():
    assert findings(quota(7))[0].endswith("--desired-value 10`")


def test_running_instances_do_not_count_against_the_quota_of_a_stopped_cluster():
    assert findings(quota(8), launches_now=False) == []


def test_a_check_that_cannot_run_does_not_hide_the_next_one():
    warning, problem = findings({"DescribeInstanceTypeOfferings": DENIED} | dns(hostnames=False))
    assert warning == "Warning: The instance type's availability zones could not be checked: AccessDeniedException"
    assert problem.startswith("enableDnsHostnames is false in vpc-1")


def test_denied_checks_only_warn_after_they_have_waited_together_for_new_permissions(slept):
    found = findings(dict.fromkeys(FINE, DENIED), IMAGE)
    assert [finding.startswith("Warning: ") for finding in found] == [True] * 6
    assert sum(slept) == 30


APP = "arn:aws:iam::111122223333:role/App"


@pytest.mark.parametrize(
    ("response", "beginnings"),
    [
        ({"Role": {"Arn": APP}}, []),
        (("NoSuchEntity", ""), ["The IAM role App does not exist"]),
        (
            {"Role": {"Arn": APP.replace("/", "/team/")}},
            ["The IAM role App has the ARN arn:aws:iam::111122223333:role/team/"],
        ),
        ({"Role": {"Arn": APP.lower()}}, ["Warning: The IAM role App has the ARN"]),
        (DENIED, [f"Warning: The role {APP} could not be checked"]),
    ],
)
def test_a_role_must_exist_under_the_arn_that_the_stack_uses(response, beginnings):
    answers["GetRole"] = response
    found = [finding.to_payload() for finding in Account(client, {}, launches_now=True).role_findings([APP])]
    assert all(finding.startswith(beginning) for finding, beginning in zip(found, beginnings, strict=True))


AGENT = {"Bucket": "assets", "Key": "new.pyz", "ClusterKey": ""}
UNDECRYPTABLE = {
    "GetObject": ("AccessDenied", "User: preflight is not authorized to perform: kms:Decrypt on resource"),
    "HeadObject": {"SSEKMSKeyId": KEY},
}


@pytest.mark.parametrize("error", [UNDECRYPTABLE["GetObject"], ("AccessDenied", "Access Denied")])
def test_an_agent_that_the_instances_could_not_decrypt_is_refused_with_its_key(error):
    (problem,) = findings(UNDECRYPTABLE | {"GetObject": error}, {"Agent": AGENT})
    assert problem.startswith("The instances must download the agent")
    assert KEY in problem


def test_an_agent_passes_if_it_is_readable_or_has_the_clusters_key():
    assert findings({"GetObject": {"Body": io.BytesIO(b"#")}}, {"Agent": AGENT}) == []
    assert findings(UNDECRYPTABLE, {"Agent": AGENT | {"ClusterKey": KEY}}) == []


def test_another_denial_of_the_agent_only_warns():
    (warning,) = findings({"GetObject": ("AccessDenied", "s3:GetObject"), "HeadObject": ("403", "")}, {"Agent": AGENT})
    assert warning.startswith("Warning: The agent's file could not be checked")


@pytest.mark.parametrize(("deployed_key", "count"), [("old.pyz", 1), ("new.pyz", 0)])
def test_an_update_checks_only_a_new_agent(deployed_key, count):
    answers.update(UNDECRYPTABLE)
    account = Account(client, {"Agent": AGENT}, launches_now=False, deployed={"Agent": AGENT | {"Key": deployed_key}})
    assert len(list(account.new_agent_findings())) == count
