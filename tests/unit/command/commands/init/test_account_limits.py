"""``etcd-aws init`` with credentials: it looks at the account, and chooses settings that pass the preflight check."""

import io
import json
import re
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from etcd_aws.__main__ import main
from etcd_aws_cdk.settings.recommended import NEW_CLUSTER, PRODUCTION, TRIAL
from tests.fakes.fake_session import CallFailure, FakeSession, FaultyCall, aws_error

ACCOUNT = "111122223333"
ROLE = f"arn:aws:iam::{ACCOUNT}:role/Admin"
OWN_KEY = f"arn:aws:kms:eu-west-1:{ACCOUNT}:key/11111111-1111-1111-1111-111111111111"
AWS_KEY = f"arn:aws:kms:eu-west-1:{ACCOUNT}:key/22222222-2222-2222-2222-222222222222"
ZONES = [f"eu-west-1{letter}" for letter in "abcde"]
VCPUS = {"m7g.medium": 1, "t4g.small": 2, "t3.small": 2}
NEW_ACCOUNT = {"plan": "FREE", "vcpus": 5, "concurrency": 10}
NAT_ROUTE = {"DestinationCidrBlock": "0.0.0.0/0", "NatGatewayId": "nat-1"}
QUESTION = "Is the AWS account new"


@dataclass
class FakeAccount:
    """An account's limits, and its responses to the calls of a ``FakeSession``."""

    plan: str = "PAID"
    vcpus: int = 64
    concurrency: int = 1000
    used_addresses: int = 0
    zone_count: int = len(ZONES)
    default_key: str = "alias/aws/ebs"
    missing_types: dict = field(default_factory=dict)
    has_dns_hostnames: bool = True
    routes: tuple = (NAT_ROUTE,)
    denied: tuple = ()

    def respond(self, model, request):
        if model.name in self.denied:
            raise aws_error("AccessDeniedException", 403)
        if model.name == "DescribeStacks":
            raise aws_error("ValidationError", 400, f"Stack with id {request['StackName']} does not exist")
        return self._response(model.name, request)

    def _response(self, operation, request):
        match operation:
            case "DescribeInstanceTypeOfferings":
                (instance_type,) = request["Filters"][0]["Values"]
                zones = [zone for zone in ZONES if zone not in self.missing_types.get(instance_type, ())]
                return {"InstanceTypeOfferings": [{"Location": zone} for zone in zones]}
            case "DescribeInstanceTypes":
                (name,) = request["InstanceTypes"]
                facts = {"FreeTierEligible": name.endswith(".small"), "VCpuInfo": {"DefaultVCpus": VCPUS[name]}}
                return {"InstanceTypes": [facts]}
            case "GetServiceQuota":
                return {"Quota": {"Value": {"L-1216C47A": self.vcpus, "L-0263D0A3": 5}[request["QuotaCode"]]}}
            case "DescribeKey":
                arn, manager = (OWN_KEY, "CUSTOMER") if request["KeyId"] == OWN_KEY else (AWS_KEY, "AWS")
                return {"KeyMetadata": {"Arn": arn, "KeyManager": manager}}
            case "DescribeSubnets":
                subnet = {"SubnetId": "subnet-1", "VpcId": "vpc-0123abcd", "OwnerId": ACCOUNT}
                is_known = "SubnetIds" in request or request["Filters"][0]["Values"] == [subnet["VpcId"]]
                return {"Subnets": [subnet | {"AvailabilityZone": ZONES[0]}] if is_known else []}

        zones = [{"ZoneName": zone, "State": "available", "ZoneType": "availability-zone"} for zone in ZONES]
        return {
            "DescribeAddresses": {"Addresses": [{"PublicIpv4Pool": "amazon"}] * self.used_addresses},
            "DescribeAvailabilityZones": {"AvailabilityZones": zones[: self.zone_count]},
            "DescribeInstances": {"Reservations": []},
            "DescribeRouteTables": {
                "RouteTables": [{"Associations": [{"Main": True}], "Routes": list(self.routes)}],
            },
            "DescribeVpcAttribute": {
                "EnableDnsSupport": {"Value": True},
                "EnableDnsHostnames": {"Value": self.has_dns_hostnames},
            },
            "GetAccountPlanState": {"accountPlanType": self.plan},
            "GetAccountSettings": {"AccountLimit": {"ConcurrentExecutions": self.concurrency}},
            "GetCallerIdentity": {"Account": ACCOUNT, "Arn": f"arn:aws:sts::{ACCOUNT}:assumed-role/Admin/alice"},
            "GetEbsDefaultKmsKeyId": {"KmsKeyId": self.default_key},
            "GetKeyPolicy": {"Policy": json.dumps({"Statement": []})},
            "GetRole": {"Role": {"Arn": ROLE}},
            "ListGrants": {"Grants": []},
        }[operation]


@pytest.fixture
def init(tmp_path, monkeypatch, capsys):
    """Run init in a terminal. Return the settings that it has chosen beyond the usual ones, and its output.

    By default, the user declines the window and the gateways that init proposes for production.
    """
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("time.sleep", lambda _: pytest.fail("a person does not wait for permissions"))

    def run(*options, answers="no\nno\n", **account):
        monkeypatch.setattr("boto3.session.Session", lambda **_: FakeSession(FakeAccount(**account).respond))
        terminal = io.StringIO(answers)
        terminal.isatty = lambda: True
        monkeypatch.setattr("sys.stdin", terminal)

        assert main(["init", "orders", "--alarm-email=", "--vpc-id=", f"--admin-role={ROLE}", *options]) == 0

        usual = {"cluster_name", "clients", "backup_operator_role", "vpc_id", *NEW_CLUSTER}
        written = json.loads(Path("etcd.json").read_text())
        output = " ".join(capsys.readouterr().out.split())
        return {name: value for name, value in written.items() if name not in usual}, output

    return run


@pytest.mark.parametrize(("option", "expected"), [("--trial", TRIAL), ("--test", {}), ("--production", PRODUCTION)])
def test_an_ordinary_account_gets_the_usual_settings_without_a_question_or_a_guess(init, option, expected):
    settings, output = init(option)

    assert settings == expected
    assert [text for text in (QUESTION, "MemorySize", "free plan", "Warning:", "Fix this") if text in output] == []


@pytest.mark.parametrize(
    ("account", "expected"),
    [
        ({"concurrency": 10}, {"function_memory_mib": 512}),
        ({"vcpus": 5}, {}),
        ({"vcpus": 3}, {"size": 1}),  # three members would run, but none could be replaced
        ({"vcpus": 1}, {"size": 1}),
        ({"plan": "FREE"}, {"instance_type": "t4g.small"}),
        (NEW_ACCOUNT, {"size": 1, "instance_type": "t4g.small", "function_memory_mib": 512}),
        ({"missing_types": {"m7g.medium": ZONES, "t4g.small": ZONES}}, {"instance_type": "t3.small"}),
        ({"missing_types": {"m7g.medium": ZONES[:1]}}, {"zones": ",".join(ZONES[1:4])}),
        ({"default_key": OWN_KEY}, {"volume_kms_key": AWS_KEY}),
    ],
)
def test_a_test_cluster_is_fitted_to_the_account_and_each_change_is_explained(init, account, expected):
    settings, output = init("--test", **account)

    assert settings == expected
    assert [name for name in expected if f"{name}." not in output and f"init has set {name} and" not in output] == []
    assert "Fix this" not in output
    assert QUESTION not in output


def test_production_is_never_lowered_and_each_limit_to_raise_is_named(init):
    settings, output = init("--production", **NEW_ACCOUNT | {"vcpus": 2, "default_key": OWN_KEY})

    assert settings == PRODUCTION
    assert output.count("Fix this before you deploy") == 3
    assert "upgrade the account to the paid plan" in output
    assert "--quota-code L-1216C47A --desired-value 4" in output
    assert "Allow the role AWSServiceRoleForAutoScaling in the key's policy" in output
    assert "raise Lambda's memory quota" in output


def test_production_gets_other_zones_if_the_first_ones_lack_its_instance_type(init):
    settings, _ = init("--production", missing_types={"m7g.medium": ZONES[1:2]})
    assert settings == {**PRODUCTION, "zones": "eu-west-1a,eu-west-1c,eu-west-1d"}


@pytest.mark.parametrize(
    ("account", "gateways", "price"),
    [({"used_addresses": 2}, 3, "$73"), ({"zone_count": 2}, 2, "$36"), ({"denied": ("DescribeAddresses",)}, 3, "$73")],
)
def test_production_gets_a_gateway_in_each_zone_by_default(init, account, gateways, price):
    settings, output = init("--production", answers="\n\n", **account)

    assert settings == {**PRODUCTION, "maintenance_window": "Sun 03:00", "nat_gateways": gateways}
    assert f"{price} a month more" in output.partition("Create a NAT gateway")[0]
    assert "Recommended" not in output


def test_gateways_that_exceed_the_quota_of_addresses_are_not_offered(init):
    settings, output = init("--production", answers="no\nyes\n", used_addresses=3)

    assert settings == PRODUCTION
    assert "Recommended once the quota allows it: set nat_gateways to 3" in output
    assert "--quota-code L-0263D0A3 --desired-value 6" in output
    assert "Fix this" not in output


def test_an_account_without_an_address_for_one_gateway_must_be_fixed(init):
    _, output = init("--test", used_addresses=5)
    assert "Fix this before you deploy: Each NAT gateway needs an Elastic IP address" in output


def test_a_trial_gets_three_zones_in_which_it_can_grow_into_production(init):
    settings, _ = init("--trial", missing_types={"t4g.small": ZONES[:1], "m7g.medium": ZONES[1:2]}, **NEW_ACCOUNT)
    assert settings == {**TRIAL, "zones": ",".join(ZONES[2:])}


def test_if_nothing_fits_the_usual_settings_stay_and_the_limit_is_named(init):
    settings, output = init("--test", vcpus=0)

    assert settings == {}
    assert "Fix this before you deploy: 3 instances of m7g.medium need 3 vCPUs" in output


def test_no_new_account_keeps_the_usual_settings(init):
    settings, output = init("--test", "--no-new-account", **NEW_ACCOUNT)

    assert settings == {}
    assert "Fix this before you deploy: The account is on AWS's free plan" in output


def test_an_unusable_default_key_is_reported_if_no_other_can_be_found(init, monkeypatch):
    respond = FakeAccount.respond

    def deny_the_alias(self, model, request):
        self.denied = ("DescribeKey",) if request.get("KeyId") == "alias/aws/ebs" else ()
        return respond(self, model, request)

    monkeypatch.setattr(FakeAccount, "respond", deny_the_alias)
    settings, output = init("--test", default_key=OWN_KEY)

    assert settings == {}
    assert "Fix this before you deploy: Auto Scaling is not allowed to use" in output


@pytest.mark.parametrize(
    ("vpc", "problem"),
    [("vpc-0123abcd", "enableDnsHostnames is false"), ("vpc-0000ffff", "eu-west-1 has no subnets of vpc-0000ffff")],
)
def test_a_problem_of_the_users_vpc_is_reported(init, vpc, problem):
    settings, output = init("--test", f"--vpc-id={vpc}", has_dns_hostnames=False)

    assert settings == {}
    assert f"Fix this before you deploy: {problem}" in output


@pytest.mark.parametrize(
    ("routes", "remedy"),
    [
        ([{"DestinationCidrBlock": "0.0.0.0/0", "GatewayId": "igw-1"}], "only public subnets.*without --vpc-id"),
        ([{"DestinationCidrBlock": "0.0.0.0/0", "InstanceId": "i-1"}], "set subnet_ids to subnet-1"),
        ([NAT_ROUTE | {"State": "blackhole"}], "no egress.*VPC endpoints"),
        ([], "no egress.*VPC endpoints"),
    ],
    ids=["default VPC", "NAT instance", "deleted NAT gateway", "isolated"],
)
def test_a_vpc_without_suitable_subnets_is_reported_with_its_remedy(init, routes, remedy):
    settings, output = init("--test", "--vpc-id=vpc-0123abcd", routes=routes)

    assert settings == {}
    assert re.search(f"Fix this before you deploy: .*{remedy}", output)


@pytest.mark.parametrize("account", [{}, {"routes": [], "denied": ("DescribeRouteTables",)}], ids=["NAT", "unknown"])
def test_subnets_that_may_be_suitable_are_not_reported_and_the_other_checks_run(init, account):
    settings, output = init("--test", "--vpc-id=vpc-0123abcd", concurrency=10, **account)

    assert settings == {"function_memory_mib": 512}
    assert "Fix this" not in output


@pytest.mark.parametrize(
    "operation", ["DescribeAvailabilityZones", "GetAccountPlanState", "GetServiceQuota", "GetAccountSettings"]
)
def test_init_asks_whether_the_account_is_new_if_it_may_not_read_a_limit(init, operation):
    settings, output = init("--test", answers="y\n", denied=(operation,))

    assert QUESTION in output
    assert settings == {"size": 1, "instance_type": "t4g.small", "function_memory_mib": 512}


def test_a_trial_can_be_chosen_at_the_prompt_and_is_not_asked_about_limits(init):
    settings, output = init(answers=" Trial \n", denied=("DescribeAvailabilityZones",))

    assert settings == TRIAL
    assert QUESTION not in output
    assert "does not survive the loss of its instance" in output
    assert "nobody is notified of a failure" in output


@pytest.fixture
def output_of(tmp_path, monkeypatch, capsys):
    """Run init in a session, without questions. Return its output."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("time.sleep", lambda _: None)

    def run(session, vpc=""):
        monkeypatch.setattr("boto3.session.Session", lambda **_: session)
        assert main(["init", "orders", "--yes", "--force", f"--vpc-id={vpc}"]) == 0
        return capsys.readouterr().out

    return run


@pytest.mark.sweep
@pytest.mark.parametrize("vpc", ["", "vpc-0123abcd"], ids=["new VPC", "own VPC"])
def test_one_fault_changes_no_setting_and_a_lasting_one_invents_no_limit(output_of, vpc):
    account = FakeAccount(concurrency=10, default_key=OWN_KEY, missing_types={"m7g.medium": ZONES[1:2]})
    session = FakeSession(account.respond)
    expected_output = output_of(session, vpc)
    for call in session.possible_faults():
        output = output_of(FakeSession(account.respond, call), vpc)

        if call.failure is CallFailure.ALWAYS:
            assert not json.loads(Path("etcd.json").read_text()).keys() & {"size", "instance_type"}, call
            assert output.count("Fix this") == output.count("not allowed to use the account's default key"), call
        else:
            assert output == expected_output, call


def test_an_instance_type_whose_check_has_failed_does_not_count_as_fitting(output_of):
    account = FakeAccount(vcpus=1)  # too few for any other instance type
    session = FakeSession(account.respond)
    output_of(session)

    calls = [call for call in session.possible_faults() if call[1:] == ("GetServiceQuota", CallFailure.ALWAYS)]
    assert calls
    for call in calls:
        output_of(FakeSession(account.respond, call))
        assert "instance_type" not in json.loads(Path("etcd.json").read_text()), call


def test_a_failed_check_does_not_discard_a_candidate_that_is_known_to_run(output_of):
    account = FakeAccount(plan="FREE", vcpus=6)  # enough for three members, but not for a replacement
    vpc = "vpc-0123abcd"  # for a new VPC, init would read the quota of addresses last
    session = FakeSession(account.respond)
    output_of(session, vpc)

    *_, last_check = (call for call in session.possible_faults() if call[1:] == ("GetServiceQuota", CallFailure.ALWAYS))
    output_of(FakeSession(account.respond, last_check), vpc)
    assert json.loads(Path("etcd.json").read_text())["instance_type"] == "t4g.small"


def test_init_says_that_an_outage_has_kept_it_from_checking_the_account(output_of):
    outage = FaultyCall(0, "DescribeAvailabilityZones", CallFailure.ALWAYS)
    assert "could not check the account" in output_of(FakeSession(FakeAccount().respond, outage))
