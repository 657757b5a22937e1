"""What a first deployment tries before instances launch, and in which order."""

from typing import Any

import aws_cdk as cdk
import pytest
from aws_cdk import assertions
from aws_cdk import aws_iam as iam

from etcd_aws_cdk import EtcdCluster
from etcd_aws_cdk.parts.archives import ARCHIVES
from etcd_aws_cdk.parts.preflight import ACCOUNT_CHECK, PREFLIGHT
from etcd_aws_cdk.settings.recommended import as_context
from etcd_aws_cluster.api.handlers import Handler
from tests.support.templates import (
    ATTACHED,
    HTTPS,
    SOMEWHERE,
    UNBUNDLED,
    as_list,
    function,
    make_stack,
    needed_by,
    of_type,
    only,
    references,
    synthesize,
    text,
)

Template = dict[str, Any]


@pytest.mark.parametrize("is_attached", [False, True])
def test_no_function_in_the_vpc_has_to_respond_before_the_egress_check(*, is_attached: bool) -> None:
    template = synthesize(ATTACHED, env=SOMEWHERE) if is_attached else synthesize()
    resources = {name: body["Properties"] for name, body in template["Resources"].items()}
    (first,) = (name for name in of_type(template, PREFLIGHT) if "WayOut" in resources[name])
    answered_from_the_vpc = [
        name
        for name, each in resources.items()
        if "ServiceToken" in each and "VpcConfig" in resources[each["ServiceToken"]["Fn::GetAtt"][0]]
    ]
    assert answered_from_the_vpc
    assert [name for name in answered_from_the_vpc if first not in needed_by(template, name)] == []
    assert needed_by(template, first) >= {*of_type(template, "AWS::EC2::Route")}


@pytest.mark.parametrize("is_attached", [False, True])
def test_each_custom_resource_waits_for_the_functions_that_it_invokes(*, is_attached: bool) -> None:
    """A reference is not enough: CloudFormation may resolve it while a new function in a VPC is still pending."""
    clients = [{"user": "shop", "write": ["/shop/"], "secret": True}]
    with_secret = HTTPS | as_context(production=True) | {"etcd:clients": clients}
    template = synthesize(ATTACHED, env=SOMEWHERE) if is_attached else synthesize(with_secret)
    resources = template["Resources"]
    functions = of_type(template, "AWS::Lambda::Function").keys()

    invocations = [
        (name, function_id)
        for name, resource in resources.items()
        if "ServiceToken" in resource.get("Properties", {})
        for function_id in references(resource["Properties"] | {"ServiceToken": None})
        if function_id in functions
    ]

    assert invocations
    for name, function_id in invocations:
        predecessors = [resources[logical_id] for logical_id in {name, *needed_by(template, name)}]
        assert any(function_id in as_list(resource.get("DependsOn", [])) for resource in predecessors), name


def test_the_preflight_check_downloads_the_same_archive_as_the_instances(template: Template) -> None:
    tried = function(template, Handler.EGRESS_CHECK)["Environment"]["Variables"]
    user_data = text(only(template, "AWS::EC2::LaunchTemplate")["LaunchTemplateData"]["UserData"])
    assert f"ETCD_URL='{tried['ETCD_URL']}'\n" in user_data
    assert f"ETCD_SHA256={tried['ETCD_SHA256']}\n" in user_data


def test_a_custom_image_is_checked_against_the_root_volume_and_its_download_is_not() -> None:
    template = synthesize({"etcd:ami_id": "ami-01234567", "etcd:operating_system": "ubuntu", "etcd:volume_gib": 30})
    check = only(template, ACCOUNT_CHECK)
    (root,) = only(template, "AWS::EC2::LaunchTemplate")["LaunchTemplateData"]["BlockDeviceMappings"]
    assert (check["RootDevice"], check["RootVolumeGib"]) == (root["DeviceName"], root["Ebs"]["VolumeSize"])
    assert function(template, Handler.EGRESS_CHECK)["Environment"]["Variables"]["ETCD_URL"] == ""


def test_an_existing_group_without_backups_needs_neither_s3_nor_a_quota() -> None:
    stack = make_stack({**ATTACHED, "etcd:backup_interval_min": 0}, env=SOMEWHERE)
    template = assertions.Template.from_stack(stack).to_json()
    assert ["WayOut" in each["Properties"] for each in of_type(template, PREFLIGHT).values()] == [False, False]
    assert "InstanceType" not in only(template, ACCOUNT_CHECK)


def test_the_addresses_of_a_new_vpcs_gateways_are_checked(template: Template) -> None:
    assert only(template, ACCOUNT_CHECK)["NatGateways"] == len(of_type(template, "AWS::EC2::EIP")) == 1


def test_the_check_can_be_disabled() -> None:
    template = synthesize({"etcd:preflight": False})
    first, second = (each["Properties"] for each in of_type(template, PREFLIGHT).values())
    common = {"ServiceToken", "ServiceTimeout", "Group", "Template"}
    assert only(template, ACCOUNT_CHECK).keys() == common | {"AccountId"}
    assert first.keys() == common | {"Warnings"}
    assert second["Functions"] == []


def test_the_check_runs_again_for_each_launch_template_and_its_warnings_are_an_output(template: Template) -> None:
    (first, checks), (second, calls) = of_type(template, PREFLIGHT).items()
    (account,), (copy,) = of_type(template, ACCOUNT_CHECK), of_type(template, ARCHIVES)
    for step in (account, copy, first):
        launch_template = template["Resources"][step]["Properties"]["Template"]
        assert [launch_template] == list(of_type(template, "AWS::EC2::LaunchTemplate"))
    assert only(template, ARCHIVES)["Warnings"] == {"Fn::GetAtt": [account, "Warnings"]}
    assert checks["Properties"]["Warnings"] == {"Fn::GetAtt": [copy, "Warnings"]}
    assert calls["Properties"]["Warnings"] == {"Fn::GetAtt": [first, "Warnings"]}
    assert template["Outputs"]["PreflightWarnings"]["Value"] == {"Fn::GetAtt": [second, "Warnings"]}


def test_an_existing_vpc_is_checked_before_the_hosted_zone_is_created() -> None:
    stack = make_stack({**ATTACHED, "etcd:cluster_name": "old", "etcd:dns_zone_name": "etcd.internal"}, env=SOMEWHERE)
    template = assertions.Template.from_stack(stack).to_json()
    ((account, checks),) = of_type(template, ACCOUNT_CHECK).items()
    (zone,) = of_type(template, "AWS::Route53::HostedZone")
    assert checks["Properties"]["Zone"] == "new"
    assert account in needed_by(template, zone)


@pytest.mark.parametrize("context", [HTTPS, ATTACHED | HTTPS | {"etcd:members_role_name": "etcd-host"}])
def test_the_network_and_all_other_functions_wait_for_the_check_of_the_account(context) -> None:
    template = assertions.Template.from_stack(make_stack(context, env=SOMEWHERE)).to_json()
    ((account, check),) = of_type(template, ACCOUNT_CHECK).items()
    types = {name: body["Type"] for name, body in template["Resources"].items()}
    slow = [name for name, kind in types.items() if kind.startswith(("AWS::EC2::", "AWS::Lambda::Function"))]
    checker = check["Properties"]["ServiceToken"]["Fn::GetAtt"][0]
    assert [name for name in slow if account not in needed_by(template, name)] == [checker]
    assert len(check["Properties"]["Roles"]) == ("etcd:members_role_name" in context)


def test_roles_that_the_app_does_not_create_are_checked() -> None:
    stack = cdk.Stack(cdk.App(context=UNBUNDLED), "Shop", env=SOMEWHERE)
    names = ["apps/orders", "created-below", "AWSReservedSSO_Admin_0123456789abcdef"]
    cluster = EtcdCluster(stack, "Orders", auth="manual", clients=[{"role": name} for name in names])
    iam.Role(stack, "Named", role_name="created-below", assumed_by=iam.AccountRootPrincipal())
    cluster.grant_client(iam.Role(stack, "Own", assumed_by=iam.AccountRootPrincipal()))
    cluster.grant_client(iam.Role.from_role_name(stack, "Imported", "imported"))

    roles = only(assertions.Template.from_stack(stack).to_json(), ACCOUNT_CHECK)["Roles"]

    assert list(map(text, roles)) == [f"arn:aws:iam::111122223333:role/{name}" for name in ("apps/orders", "imported")]


def test_a_role_that_no_policy_names_is_not_checked() -> None:
    clients = [
        {"role": "OwnCertificate", "user": "shop", "read": ["/shop/"]},
        {"role": "ReadsPassword", "user": "patroni", "write": ["/service/"], "password": True},
    ]
    stack = cdk.Stack(cdk.App(context=UNBUNDLED), "Shop", env=SOMEWHERE)
    sources = {"controller_tls_source": "ssm:/tls/controller", "host_tls_source": "ssm:/tls/host"}
    EtcdCluster(stack, "Orders", pki="own", clients=clients, **sources)

    roles = only(assertions.Template.from_stack(stack).to_json(), ACCOUNT_CHECK)["Roles"]

    assert list(map(text, roles)) == ["arn:aws:iam::111122223333:role/ReadsPassword"]


@pytest.mark.parametrize("name", ["template", "template_with_names"])
def test_the_roles_of_functions_in_the_vpc_outlive_their_security_group(request, name: str) -> None:
    """Lambda deletes their network interfaces with these roles."""
    template = request.getfixturevalue(name)
    functions = [each["Properties"] for each in of_type(template, "AWS::Lambda::Function").values()]
    in_vpc = [each for each in functions if "VpcConfig" in each]
    assert in_vpc
    for each in in_vpc:
        group, role = (part["Fn::GetAtt"][0] for part in (each["VpcConfig"]["SecurityGroupIds"][0], each["Role"]))
        assert role in needed_by(template, group)
        assert group not in needed_by(template, role)


@pytest.mark.parametrize(
    ("context", "is_checked"), [(ATTACHED, True), (ATTACHED | {"etcd:backup_interval_min": 0}, False), ({}, False)]
)
def test_the_route_to_s3_is_checked_for_backups_in_an_existing_vpc(context, is_checked):
    template = synthesize(context, env=SOMEWHERE)

    assert ("RouteToS3" in only(template, ACCOUNT_CHECK)) is is_checked
