"""The VPC, and who may talk to whom."""

import re
from typing import Any

import aws_cdk as cdk
import jmespath
import pytest
from aws_cdk import assertions

from etcd_aws_cdk.settings.model import ENDPOINTS as ALL_SERVICES
from etcd_aws_cdk.settings.model import Settings, SettingsError
from etcd_aws_cdk.settings.rules import endpoints_to_create, needed_endpoints, read_settings
from etcd_aws_cdk.stack import EtcdClusterStack
from lab.paths import ROOT
from tests.infra.endpoints import ENDPOINTS_GROUP, ranges_admitted_to_endpoints
from tests.support.templates import ENDPOINTS as WITH_ENDPOINTS
from tests.support.templates import HTTP, make_stack, of_type, only, synthesize, text

Template = dict[str, Any]


def rules(template: Template, direction: str) -> set[tuple[str, str, int]]:
    """Each rule as (group, other side, port); groups by the last word of their description."""
    groups = of_type(template, "AWS::EC2::SecurityGroup")
    names = {f"<{name}.GroupId>": group["Properties"]["GroupDescription"] for name, group in groups.items()}
    found = set()
    for name, group in groups.items():
        for rule in group["Properties"].get(f"SecurityGroup{direction}", []):
            found.add((names[f"<{name}.GroupId>"], rule["CidrIp"], rule["FromPort"]))
    other = {"Ingress": "SourceSecurityGroupId", "Egress": "DestinationSecurityGroupId"}[direction]
    for body in of_type(template, f"AWS::EC2::SecurityGroup{direction}").values():
        rule = body["Properties"]
        assert rule["FromPort"] == rule["ToPort"]
        assert rule["IpProtocol"] == "tcp"
        found.add((names[text(rule["GroupId"])], names[text(rule[other])], rule["FromPort"]))
    return found


ACCOUNT = cdk.Environment(account="111122223333", region="eu-west-1")
IN_CHINA = cdk.Environment(account="111122223333", region="cn-north-1")
GIVEN = {"etcd:vpc_id": "vpc-12345678"}
SUBNETS = {
    "Public": ["subnet-aaaa0001"],
    "Private": ["subnet-bbbb0001", "subnet-bbbb0002", "subnet-bbbb0003"],
    "Isolated": ["subnet-cccc0001", "subnet-cccc0002", "subnet-cccc1001"],
}
GIVEN_ENDPOINTS = {**GIVEN, **WITH_ENDPOINTS, "etcd:create_vpc_endpoints": "all"}


def looked_up() -> dict[str, Any]:
    """Context as the CDK CLI writes it after it has looked the VPC up; the last digit of a subnet is its zone."""
    groups = [
        {
            "name": kind,
            "type": kind,
            "subnets": [
                {
                    "subnetId": subnet,
                    "cidr": f"10.0.{number}.0/24",
                    "availabilityZone": f"eu-west-1{'-abc'[int(subnet[-1])]}",
                    "routeTableId": f"rtb-{subnet[-8:]}",
                }
                for number, subnet in enumerate(subnets)
            ],
        }
        for kind, subnets in SUBNETS.items()
    ]
    vpc = {"vpcId": "vpc-12345678", "vpcCidrBlock": "10.0.0.0/16", "availabilityZones": [], "subnetGroups": groups}
    key = "vpc-provider:account=111122223333:filter.vpc-id=vpc-12345678:region=eu-west-1:returnAsymmetricSubnets=true"
    return {key: vpc}


def in_given_vpc(context: dict[str, Any]) -> Template:
    """The template in the VPC of :func:`looked_up`."""
    return dict(assertions.Template.from_stack(make_stack({**looked_up(), **context}, env=ACCOUNT)).to_json())


def used_subnets(template: Template) -> list[list[str]]:
    """Where the members are, and where each function in the VPC is."""
    functions = [each["Properties"] for each in of_type(template, "AWS::Lambda::Function").values()]
    return [
        only(template, "AWS::AutoScaling::AutoScalingGroup")["VPCZoneIdentifier"],
        *(function["VpcConfig"]["SubnetIds"] for function in functions if "VpcConfig" in function),
    ]


MEMBERS, CONTROLLER, CLIENTS = "etcd members", "etcd controller", "Attach to clients of etcd"


def test_ingress_rules_of_the_members(template: Template) -> None:
    assert rules(template, "Ingress") == {
        (MEMBERS, MEMBERS, 2380),
        (MEMBERS, MEMBERS, 2379),
        (MEMBERS, CONTROLLER, 2379),
        (MEMBERS, CLIENTS, 2379),
    }


def test_the_clients_security_group_is_exported(template: Template) -> None:
    output = template["Outputs"]["ClientSecurityGroupId"]
    assert output["Export"] == {"Name": "etcd-aws-cluster-etcd-client-security-group"}
    group = text(output["Value"]).removeprefix("<").removesuffix(".GroupId>")
    assert template["Resources"][group]["Properties"]["GroupDescription"] == CLIENTS


ZONES_OF_ACCOUNT = f"availability-zones:account={ACCOUNT.account}:region={ACCOUNT.region}"


@pytest.mark.parametrize(
    ("context", "expected"),
    [
        ({ZONES_OF_ACCOUNT: ["eu-west-1a", "eu-west-1c", "eu-west-1d", "eu-west-1e"]}, "acd"),
        ({ZONES_OF_ACCOUNT: ["eu-west-1a", "eu-west-1c"]}, "ac"),
        ({"etcd:zones": "eu-west-1b,eu-west-1f"}, "bf"),
    ],
    ids=["enough", "a region with two", "named"],
)
def test_a_new_vpc_uses_the_expected_zones(context: dict[str, Any], expected: str) -> None:
    template = assertions.Template.from_stack(make_stack(context, env=ACCOUNT)).to_json()
    zones = {subnet["Properties"]["AvailabilityZone"] for subnet in of_type(template, "AWS::EC2::Subnet").values()}
    assert zones == {f"eu-west-1{letter}" for letter in expected}


def test_endpoints_in_china_have_their_own_names() -> None:
    stack = make_stack(WITH_ENDPOINTS, env=IN_CHINA)
    endpoints = of_type(assertions.Template.from_stack(stack).to_json(), "AWS::EC2::VPCEndpoint").values()
    services = {text(each["Properties"]["ServiceName"]) for each in endpoints}
    assert {"cn.com.amazonaws.cn-north-1.ec2", "com.amazonaws.cn-north-1.ssm"} <= services
    with pytest.raises(SettingsError, match=r"etcd:dns_zone_name: .* no endpoint for Route 53 is known"):
        make_stack(WITH_ENDPOINTS | {"etcd:dns_zone_name": "etcd.internal"}, env=IN_CHINA)


def in_region(region: str, zones: str, **more: str) -> EtcdClusterStack:
    """Return a stack with Route 53's endpoint in these zones of a region."""
    env = cdk.Environment(account=ACCOUNT.account, region=region)
    known = {f"availability-zones:account={env.account}:region={region}": [f"{region}{letter}" for letter in zones]}
    return make_stack({**WITH_ENDPOINTS, "etcd:dns_zone_name": "etcd.internal", **known, **more}, env=env)


def test_route_53s_endpoint_is_refused_where_it_cannot_be_in_all_zones() -> None:
    with pytest.raises(SettingsError, match=r"etcd:zones: .* avoid apne2-az2 and apne2-az4"):
        in_region("ap-northeast-2", "abc")
    in_region("ap-northeast-2", "", **{"etcd:zones": "ap-northeast-2a,ap-northeast-2c"})


@pytest.mark.parametrize(("named", "warnings"), [({}, 1), ({"etcd:zones": "us-west-1a,us-west-1b"}, 0)])
def test_synthesis_warns_of_zones_that_may_lack_route_53s_endpoint(named: dict[str, str], warnings: int) -> None:
    found = assertions.Annotations.from_stack(in_region("us-west-1", "ab", **named))
    text = assertions.Match.string_like_regexp("etcd:zones should name only zones .*usw1-az2")
    assert len(found.find_warning("*", text)) == warnings


def test_download_urls_may_use_a_custom_port() -> None:
    template = synthesize({"etcd:etcd_url": "https://files.example.com:8443/etcd-{version}-{architecture}.tar.gz"})
    assert {(MEMBERS, "0.0.0.0/0", 8443), (CONTROLLER, "0.0.0.0/0", 8443)} <= rules(template, "Egress")


def test_outgoing_connections_are_limited(template: Template) -> None:
    assert rules(template, "Egress") == {
        (MEMBERS, MEMBERS, 2380),
        (MEMBERS, MEMBERS, 2379),
        (CONTROLLER, MEMBERS, 2379),
        (CLIENTS, MEMBERS, 2379),
        (MEMBERS, "0.0.0.0/0", 443),
        (CONTROLLER, "0.0.0.0/0", 443),
    }


def test_members_and_controller_are_in_private_subnets_with_one_nat_gateway(template: Template) -> None:
    assert len(of_type(template, "AWS::EC2::NatGateway")) == 1
    subnets = of_type(template, "AWS::EC2::Subnet")
    assert len(subnets) == 6
    used = {part["Ref"] for part in only(template, "AWS::AutoScaling::AutoScalingGroup")["VPCZoneIdentifier"]}
    kinds = {
        tag["Value"]
        for name in used
        for tag in subnets[name]["Properties"]["Tags"]
        if tag["Key"].endswith("subnet-type")
    }
    assert kinds == {"Private"}


def test_with_endpoints_there_is_no_route_to_the_internet(template_with_endpoints: Template) -> None:
    for forbidden in ("NatGateway", "InternetGateway", "EIP", "Route"):
        assert not of_type(template_with_endpoints, f"AWS::EC2::{forbidden}")
    services = {
        text(endpoint["Properties"]["ServiceName"])
        for endpoint in of_type(template_with_endpoints, "AWS::EC2::VPCEndpoint").values()
    }
    assert services == {f"com.amazonaws.eu-west-1.{name}" for name in ("ssm", "autoscaling", "ec2", "lambda", "s3")}


def test_the_endpoints_of_a_new_vpc_admit_that_vpc(template_with_endpoints: Template) -> None:
    admitted = {rule[1:] for rule in rules(template_with_endpoints, "Ingress") if rule[0] == ENDPOINTS_GROUP}
    assert admitted == {("10.0.0.0/16", 443), (MEMBERS, 443), (CONTROLLER, 443)}


def test_the_endpoints_of_an_existing_vpc_admit_its_primary_range_and_the_subnets_outside_it() -> None:
    ((key, vpc),) = looked_up().items()
    pods = [
        {"subnetId": f"subnet-dddd000{number}", "cidr": cidr, "availabilityZone": "eu-west-1a", "routeTableId": "rtb-1"}
        for number, cidr in enumerate(["100.64.0.0/17", "100.64.128.0/17"])
    ]
    vpc["subnetGroups"].append({"name": "Pods", "type": "Private", "subnets": pods})

    template = in_given_vpc({key: vpc, **GIVEN_ENDPOINTS})

    assert ranges_admitted_to_endpoints(template) == ["10.0.0.0/16", "100.64.0.0/16"]


def test_endpoints_can_be_synthesized_before_the_vpc_was_looked_up() -> None:
    assert make_stack({**GIVEN_ENDPOINTS, "etcd:subnet_ids": "subnet-cccc0001"}, env=ACCOUNT)


def test_clients_reach_the_signer_through_its_endpoint(
    template_with_names: Template,
) -> None:
    # There is no other way: the endpoint has the service's name in the whole VPC.
    assert (ENDPOINTS_GROUP, CLIENTS, 443) in rules(template_with_names, "Ingress")
    assert (CLIENTS, ENDPOINTS_GROUP, 443) in rules(template_with_names, "Egress")


@pytest.mark.parametrize(
    ("context", "more"),
    [
        ({}, set()),
        ({"etcd:etcd_client_scheme": "https"}, set()),
        (
            {
                "etcd:etcd_client_scheme": "https",
                "etcd:pki": "own",
                "etcd:controller_tls_source": "ssm:/tls/controller",
                "etcd:host_tls_source": "ssm:/tls/hosts/{instance_id}",
            },
            set(),
        ),
        (
            {
                "etcd:etcd_client_scheme": "https",
                "etcd:pki": "own",
                "etcd:controller_tls_source": "arn:aws:secretsmanager:eu-west-1:111122223333:secret:tls",
            },
            {"secretsmanager"},
        ),
        (
            {"etcd:etcd_user_secret_arn": "arn:aws:secretsmanager:eu-west-1:111122223333:secret:root"},
            {"secretsmanager"},
        ),
        ({"etcd:dns_zone_name": "example.internal"}, {"route53"}),
    ],
)
def test_only_needed_endpoints_are_created(context: dict[str, str], more: set[str]) -> None:
    settings = read_settings({**HTTP, **WITH_ENDPOINTS, **context})
    assert set(needed_endpoints(settings)) == {"ssm", "autoscaling", "ec2", "lambda", "s3"} | more


def test_with_nat_gateways_there_are_no_interface_endpoints(template: Template) -> None:
    assert [each["Properties"]["VpcEndpointType"] for each in of_type(template, "AWS::EC2::VPCEndpoint").values()] == [
        "Gateway"
    ]
    assert endpoints_to_create(Settings()) == ()


def test_route_53s_endpoint_is_in_another_region(template_with_names: Template) -> None:
    (endpoint,) = (
        each["Properties"]
        for each in of_type(template_with_names, "AWS::EC2::VPCEndpoint").values()
        if text(each["Properties"]["ServiceName"]) == "com.amazonaws.route53"
    )
    assert endpoint["ServiceRegion"] == "us-east-1"
    assert endpoint["PrivateDnsEnabled"] is True


def test_an_existing_vpc_is_not_changed() -> None:
    stack = make_stack(GIVEN, env=ACCOUNT)
    template = assertions.Template.from_stack(stack).to_json()
    for kind in ("VPC", "Subnet", "NatGateway", "VPCEndpoint", "Route"):
        assert not of_type(template, f"AWS::EC2::{kind}")
    assert only(template, "AWS::AutoScaling::AutoScalingGroup")["VPCZoneIdentifier"]


def test_an_existing_vpc_may_have_dns_servers_of_its_own() -> None:
    found = rules(in_given_vpc(GIVEN), "Egress")
    assert {("etcd members", "0.0.0.0/0", 53), ("etcd controller", "0.0.0.0/0", 53)} <= found


@pytest.mark.parametrize(
    ("context", "expected"),
    [
        (GIVEN, SUBNETS["Private"]),
        ({**GIVEN, **WITH_ENDPOINTS}, SUBNETS["Isolated"]),
        ({**GIVEN, "etcd:subnet_ids": "subnet-bbbb0002,subnet-cccc0001"}, ["subnet-bbbb0002", "subnet-cccc0001"]),
    ],
    ids=["with egress", "isolated", "exactly these"],
)
def test_the_expected_subnets_of_an_existing_vpc_are_selected(context: dict[str, str], expected: list[str]) -> None:
    for used in used_subnets(in_given_vpc(context)):
        assert sorted(used) == sorted(expected)


def test_changing_the_subnets_replaces_the_instances() -> None:
    subnets = ("subnet-bbbb0001,subnet-bbbb0002", "subnet-bbbb0001,subnet-bbbb0003")
    templates = [in_given_vpc({**GIVEN, "etcd:subnet_ids": each}) for each in subnets]
    one, other = ({*of_type(each, "AWS::EC2::LaunchTemplate")} for each in templates)
    assert one != other


@pytest.mark.parametrize("other", ["subnet-99999999", "subnet-aaaa0001"], ids=["unknown", "public"])
def test_unknown_and_public_subnets_are_refused(other: str) -> None:
    expected = (
        f"etcd:subnet_ids: got {other!r}, expected private or isolated subnets of vpc-12345678. "
        "Choose from: subnet-bbbb0001, "
    )
    with pytest.raises(SettingsError) as refusal:
        in_given_vpc({**GIVEN, "etcd:subnet_ids": f"subnet-bbbb0001,{other}"})
    assert str(refusal.value).startswith(expected)


def without(kind: str) -> dict[str, Any]:
    """What was looked up of a VPC that has no subnet of a kind."""
    ((key, vpc),) = looked_up().items()
    return {key: vpc | {"subnetGroups": [group for group in vpc["subnetGroups"] if group["type"] != kind]}}


@pytest.mark.parametrize(
    ("context", "kind", "expected"),
    [
        (GIVEN, "Private", "private subnets with a NAT gateway, because etcd:egress is nat"),
        ({**GIVEN, **WITH_ENDPOINTS}, "Isolated", "isolated subnets, because etcd:egress is endpoints"),
    ],
)
def test_a_vpc_without_suitable_subnets_is_refused(context: dict[str, str], kind: str, expected: str) -> None:
    with pytest.raises(SettingsError) as refusal:
        make_stack({**without(kind), **context}, env=ACCOUNT)
    (line,) = str(refusal.value).splitlines()
    assert line.startswith(f"etcd:vpc_id: got 'vpc-12345678', expected a VPC with {expected}")
    assert "etcd:subnet_ids" in line


def test_a_vpc_with_only_public_subnets_is_not_advised_to_list_its_subnets() -> None:
    ((key, vpc),) = without("Private").items()
    public_groups = [group for group in vpc["subnetGroups"] if group["type"] == "Public"]
    with pytest.raises(SettingsError, match="Public subnets do not work") as refusal:
        make_stack({key: vpc | {"subnetGroups": public_groups}, **GIVEN}, env=ACCOUNT)
    assert "etcd:subnet_ids" not in str(refusal.value)


def test_named_subnets_may_be_private_or_isolated() -> None:
    # The way out may be a transit gateway or a proxy, which a route to no NAT gateway is.
    context = {**without("Private"), **GIVEN, "etcd:subnet_ids": "subnet-cccc0001,subnet-cccc0002"}
    for used in used_subnets(dict(assertions.Template.from_stack(make_stack(context, env=ACCOUNT)).to_json())):
        assert sorted(used) == ["subnet-cccc0001", "subnet-cccc0002"]


def test_subnets_are_not_checked_before_the_vpc_was_looked_up() -> None:
    assert make_stack({**GIVEN, "etcd:subnet_ids": "subnet-bbbb0001"}, env=ACCOUNT)


def test_an_existing_vpc_gets_the_endpoints_of_the_setting() -> None:
    template = in_given_vpc({**GIVEN_ENDPOINTS, "etcd:create_vpc_endpoints": "ssm,s3"})
    endpoints = [each["Properties"] for each in of_type(template, "AWS::EC2::VPCEndpoint").values()]
    services = {text(each["ServiceName"]): each for each in endpoints}
    assert services.keys() == {"com.amazonaws.eu-west-1.ssm", "com.amazonaws.eu-west-1.s3"}
    assert services["com.amazonaws.eu-west-1.s3"]["RouteTableIds"] == [
        f"rtb-{each[-8:]}" for each in SUBNETS["Isolated"]
    ]


def test_each_endpoint_can_be_created_by_its_name() -> None:
    secret = "arn:aws:secretsmanager:eu-west-1:111122223333:secret:root"
    wanted = {
        "etcd:dns_zone_name": "example.internal",
        "etcd:auth": "manual",
        "etcd:etcd_user_secret_arn": secret,
        "etcd:session_manager": "true",
        "etcd:member_logs": "true",
    }
    context = {**GIVEN_ENDPOINTS, **wanted}
    needed = needed_endpoints(read_settings(context))
    for name in needed:
        assert endpoints_to_create(read_settings(context | {"etcd:create_vpc_endpoints": name})) == (name,)
    assert set(ALL_SERVICES) == set(needed)


def test_an_interface_endpoint_has_one_subnet_in_each_zone() -> None:
    template = in_given_vpc(GIVEN_ENDPOINTS)
    found = [each["Properties"] for each in of_type(template, "AWS::EC2::VPCEndpoint").values()]
    interfaces = [each for each in found if each["VpcEndpointType"] == "Interface"]
    assert len(interfaces) == 4
    assert {tuple(each["SubnetIds"]) for each in interfaces} == {("subnet-cccc0001", "subnet-cccc0002")}


def test_only_the_metrics_security_group_reaches_the_metrics_port_and_it_reaches_no_other_port():
    template = synthesize({"etcd:metrics_port": 2381})
    group = template["Outputs"]["MetricsSecurityGroupId"]["Value"]
    rules = [each["Properties"] for each in of_type(template, "AWS::EC2::SecurityGroupIngress").values()]
    assert [each["SourceSecurityGroupId"] for each in rules if each["FromPort"] == 2381] == [group]
    assert [each["FromPort"] for each in rules if each["SourceSecurityGroupId"] == group] == [2381]
    assert "MetricsSecurityGroupId" not in synthesize()["Outputs"]


def test_the_manuals_query_finds_the_members_security_group_and_the_hosted_zone():
    page = (ROOT / "docs" / "network.md").read_text(encoding="utf-8")
    (query,) = re.findall(r'--query "(StackResourceSummaries.*)"', page)
    resources = synthesize({"etcd:dns_zone_name": "etcd.internal"})["Resources"]
    summaries = [
        {"LogicalResourceId": logical_id, "PhysicalResourceId": "id", "ResourceType": resource["Type"]}
        for logical_id, resource in resources.items()
    ]

    rows = jmespath.search(query, {"StackResourceSummaries": summaries})

    by_name = {logical_id[:-8]: resources[logical_id] for logical_id, _ in rows}  # CDK appends a hash of 8 digits
    assert by_name["AccessMembers"]["Properties"]["GroupDescription"] == "etcd members"
    assert [resource["Type"] for resource in by_name.values()].count("AWS::Route53::HostedZone") == 1
