"""Clusters in a stack that has other things too."""

import functools
import json
import runpy
import tempfile
from collections import Counter
from pathlib import Path
from typing import Any, cast

import aws_cdk as cdk
import pytest
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_iam as iam
from aws_cdk import aws_kms as kms
from aws_cdk import aws_route53 as route53
from aws_cdk import aws_s3 as s3
from aws_cdk import aws_secretsmanager as secretsmanager
from aws_cdk import aws_sns as sns
from aws_cdk.assertions import Annotations, Match, Template

from etcd_aws_cdk import EtcdCluster
from etcd_aws_cdk.settings.model import SettingsError
from tests.infra.endpoints import ranges_admitted_to_endpoints
from tests.support.templates import (
    APPS,
    ROOT,
    UNBUNDLED,
    check_app_with_cdk_nag,
    function,
    lint,
    of_type,
    only,
    text,
    without_archives,
)


@pytest.fixture
def stack() -> cdk.Stack:
    return cdk.Stack(cdk.App(context=UNBUNDLED, outdir=tempfile.mkdtemp(dir=APPS.name)), "Shop")


@pytest.fixture
def vpc(stack: cdk.Stack) -> ec2.IVpc:
    return ec2.Vpc.from_vpc_attributes(
        stack,
        "Vpc",
        vpc_id="vpc-0123456789abcdef0",
        availability_zones=["eu-west-1a", "eu-west-1b"],
        private_subnet_ids=["subnet-0123456789abcdef0", "subnet-0123456789abcdef1"],
        public_subnet_ids=["subnet-0123456789abcdef2", "subnet-0123456789abcdef3"],
    )


PRIVATE_RANGES = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10"]
WITHOUT_INTERNET = {"egress": "endpoints", "etcd_url": "s3://archives/etcd.tar.gz"}


def test_a_second_cluster_can_use_the_endpoints_of_the_first(stack: cdk.Stack) -> None:
    isolated = ec2.SubnetConfiguration(name="Isolated", subnet_type=ec2.SubnetType.PRIVATE_ISOLATED)
    vpc = ec2.Vpc(stack, "Vpc", subnet_configuration=[isolated], restrict_default_security_group=False)
    vpc.add_flow_log("FlowLog")
    EtcdCluster(stack, "Orders", vpc=vpc, create_vpc_endpoints="all", **WITHOUT_INTERNET)
    EtcdCluster(stack, "Users", vpc=vpc, **WITHOUT_INTERNET)

    template = check_app_with_cdk_nag(stack.node.root)

    (vpc_id,) = of_type(template, "AWS::EC2::VPC")
    assert ranges_admitted_to_endpoints(template) == [{"Fn::GetAtt": [vpc_id, "CidrBlock"]}]


@pytest.mark.parametrize(
    ("cidr", "admitted"), [("172.31.0.0/16", ["172.31.0.0/16"]), (None, PRIVATE_RANGES)], ids=["known", "unknown"]
)
def test_the_endpoints_of_an_imported_vpc_admit_its_range(stack: cdk.Stack, cidr, admitted) -> None:
    vpc = ec2.Vpc.from_vpc_attributes(
        stack,
        "Vpc",
        vpc_id="vpc-0123456789abcdef0",
        vpc_cidr_block=cidr,
        availability_zones=["eu-west-1a"],
        isolated_subnet_ids=["subnet-0123456789abcdef0"],
    )
    EtcdCluster(stack, "Orders", vpc=vpc, create_vpc_endpoints="ssm", **WITHOUT_INTERNET)

    assert ranges_admitted_to_endpoints(Template.from_stack(stack).to_json()) == admitted
    warning = Match.string_like_regexp("address ranges are unknown")
    assert bool(Annotations.from_stack(stack).find_warning("*", warning)) == (cidr is None)


def test_two_clusters_and_their_client_fit_into_one_stack(stack: cdk.Stack, vpc: ec2.IVpc, tmp_path: Path) -> None:
    role = iam.Role(stack, "Client", assumed_by=iam.ServicePrincipal("ec2.amazonaws.com"))
    group = ec2.SecurityGroup(stack, "ClientGroup", vpc=vpc)
    for name in ("Orders", "Users"):
        cluster = EtcdCluster(stack, name, vpc=vpc)
        cluster.connections.allow_default_port_from(group)
        cluster.grant_client(role, user="shop")
        assert cluster.endpoint == f"https://{name.lower()}.etcd.internal:2379"

    template = check_app_with_cdk_nag(stack.node.root)
    lint(template, tmp_path)
    functions = [body["Properties"] for body in of_type(template, "AWS::Lambda::Function").values()]
    names = [each["FunctionName"] for each in functions if "FunctionName" in each]
    names += [output["Export"]["Name"] for output in template["Outputs"].values() if "Export" in output]
    assert max(Counter(names).values()) == 1

    (role_id,) = (name for name in of_type(template, "AWS::IAM::Role") if name.startswith("Client"))
    (group_id,) = (name for name in of_type(template, "AWS::EC2::SecurityGroup") if name.startswith("ClientGroup"))
    signers = [each for each in functions if each["Handler"].endswith("signer.handle")]
    clients = [
        json.loads(text(each["Properties"]["Value"])) for each in of_type(template, "AWS::SSM::Parameter").values()
    ]
    assert [(each["role"], each["user"]) for each in clients] == [(f"<{role_id}>", "shop")] * len(signers)
    permitted = [
        text(each["Properties"]["Principal"]) for each in of_type(template, "AWS::Lambda::Permission").values()
    ]
    assert permitted.count(f"<{role_id}.Arn>") == len(signers)
    rules = [each["Properties"] for each in of_type(template, "AWS::EC2::SecurityGroupIngress").values()]
    ports = [rule["FromPort"] for rule in rules if text(rule["SourceSecurityGroupId"]) == f"<{group_id}.GroupId>"]
    assert ports == [2379, 2379]


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({"size": 4}, "etcd:size: got 4, expected one of 1, 3, 5, 7, 9"),
        ({"sizes": 3}, "etcd:sizes: no such setting; did you mean etcd:size?"),
        ({"az_count": 2}, "etcd:az_count: got 2, expected nothing, because the VPC Shop/Vpc exists"),
        ({"vpc_id": "vpc-01234567"}, "etcd:vpc_id: got 'vpc-01234567', expected nothing"),
        ({"instance_type": cdk.Aws.REGION}, "etcd:instance_type: got a value that is unknown until the deployment"),
        (
            {"backup_operator_role": cdk.Aws.REGION, "backup_interval_min": 0},
            "etcd:backup_operator_role: got \"{'Ref': ",
        ),
        ({"vpc_subnets": ec2.SubnetSelection(subnet_type=ec2.SubnetType.PUBLIC)}, "vpc_subnets: got public subnets"),
        (
            {"vpc_subnets": ec2.SubnetSelection(), "subnet_ids": "subnet-01234567"},
            "vpc_subnets: this argument requires",
        ),
        ({"vpc_subnets": ec2.SubnetSelection(availability_zones=["eu-west-1c"])}, "vpc_subnets: got no subnet of Shop"),
        (
            {"attach": True, "members_security_group_id": "sg-01234567", "members_role_name": "members"},
            "etcd:attach: got True, expected false, because attaching to an existing group needs a stack of its own",
        ),
    ],
)
def test_invalid_arguments_are_refused(stack: cdk.Stack, vpc: ec2.IVpc, given: dict[str, Any], expected: str) -> None:
    with pytest.raises(SettingsError) as refused:
        EtcdCluster(stack, "Orders", vpc=vpc, **given)
    assert str(refused.value).startswith(expected)


def test_synthesis_warns_of_an_etcd_release_that_can_corrupt_data(stack: cdk.Stack, vpc: ec2.IVpc) -> None:
    for version in ("3.5.22", "3.5.23"):
        EtcdCluster(stack, f"Etcd{version[-2:]}", vpc=vpc, etcd_version=version)
    (warning,) = Annotations.from_stack(stack).find_warning("*", Match.string_like_regexp("can corrupt its data"))
    assert warning.id == "/Shop/Etcd22"
    assert "Set etcd:etcd_version=3.5, which selects the newest" in str(warning.entry.data)


def test_a_cluster_without_etcd_version_gets_the_default_and_a_notice(stack: cdk.Stack, vpc: ec2.IVpc) -> None:
    EtcdCluster(stack, "Old", vpc=vpc)
    EtcdCluster(stack, "New", vpc=vpc, etcd_version="3.5")
    (note,) = Annotations.from_stack(stack).find_info("*", Match.string_like_regexp("etcd_version is not set"))
    assert note.id == "/Shop/Old"
    assert "runs etcd 3.5. For a new cluster, set it to 3.7." in str(note.entry.data)


def test_a_client_cannot_have_the_members_user_name(stack: cdk.Stack, vpc: ec2.IVpc) -> None:
    role = iam.Role.from_role_name(stack, "Client", "client")
    with pytest.raises(SettingsError, match="user: got 'etcd:member'"):
        EtcdCluster(stack, "Orders", vpc=vpc).grant_client(role, user="etcd:member")


def test_arguments_accept_constructs_of_the_same_app(stack: cdk.Stack, vpc: ec2.IVpc, tmp_path: Path) -> None:
    key = kms.Key(stack, "Key")
    EtcdCluster(
        stack,
        "Orders",
        vpc=vpc,
        vpc_subnets=ec2.SubnetSelection(availability_zones=["eu-west-1b"]),
        volume_kms_key=key,
        alarm_topic_arn=sns.Topic(stack, "Topic", master_key=key),
        dns_zone_id=route53.PrivateHostedZone(stack, "Zone", vpc=vpc, zone_name="shop.internal"),
        ami_id=ec2.MachineImage.latest_amazon_linux2023(),
        etcd_user_secret_arn=secretsmanager.Secret(stack, "User", encryption_key=key),
        backup_bucket=s3.Bucket(stack, "Bucket", versioned=True, encryption_key=key),
    )
    template = cast("cdk.App", stack.node.root).synth().get_stack_by_name("Shop").template
    lint(template, tmp_path)
    resources = {logical_id.rstrip("0123456789ABCDEF"): logical_id for logical_id in template["Resources"]}
    launched = only(template, "AWS::EC2::LaunchTemplate")["LaunchTemplateData"]
    assert text(launched["BlockDeviceMappings"][0]["Ebs"]["KmsKeyId"]) == f"<{resources['Key']}.Arn>"
    assert text(launched["ImageId"]).startswith("<SsmParameterValue")
    group = only(template, "AWS::AutoScaling::AutoScalingGroup")
    assert group["VPCZoneIdentifier"] == ["subnet-0123456789abcdef1"]
    for alarm in of_type(template, "AWS::CloudWatch::Alarm").values():
        assert alarm["Properties"]["AlarmActions"] == [{"Ref": resources["Topic"]}]
    controller = function(template, "etcd_aws_cluster.handler.handle")["Environment"]["Variables"]
    settings = json.loads(text(controller["SETTINGS"]))
    assert settings["domain"]["zone_id"] == f"<{resources['Zone']}>"
    assert settings["domain"]["name"] == "orders.shop.internal"
    assert settings["etcd_user_secret"] == f"<{resources['User']}>"
    backups = function(template, "etcd_aws_cluster.backup.function.handle")["Environment"]["Variables"]
    assert backups["BACKUP_BUCKET"] == {"Ref": resources["Bucket"]}
    callers = [body["Properties"] for body in of_type(template, "AWS::IAM::Policy").values()]
    decrypting = [text(each["Roles"][0]) for each in callers if "kms:Decrypt" in json.dumps(each["PolicyDocument"])]
    for caller in ("Controller", "StatusFunction", "RepairFunction", "BackupsFunction", "GuardFunction", "MembersRole"):
        assert any(role.startswith(f"<Orders{caller}") for role in decrypting), caller
    allowed = json.dumps(only(template, "AWS::KMS::Key")["KeyPolicy"])
    for user in ("AWSServiceRoleForAutoScaling", "cloudwatch.amazonaws.com", "secretsmanager."):
        assert user in allowed


def test_an_unversioned_bucket_is_refused(stack: cdk.Stack, vpc: ec2.IVpc) -> None:
    with pytest.raises(SettingsError, match="etcd:backup_bucket: got 'Shop/Bucket', expected a bucket with versioned"):
        EtcdCluster(stack, "Orders", vpc=vpc, backup_bucket=s3.Bucket(stack, "Bucket"))


def test_a_role_may_read_the_backups(stack: cdk.Stack, vpc: ec2.IVpc) -> None:
    role = iam.Role(stack, "Auditor", assumed_by=iam.AccountRootPrincipal())
    EtcdCluster(stack, "Orders", vpc=vpc).grant_read_backups(role)
    template = Template.from_stack(stack).to_json()
    policy = only(without_archives(template), "AWS::S3::BucketPolicy")["PolicyDocument"]["Statement"]
    reading, writing = (each for each in policy if "ArnNotLike" in each.get("Condition", ()))
    (auditor,) = (name for name in of_type(template, "AWS::IAM::Role") if name.startswith("Auditor"))
    assert f"<{auditor}.Arn>" in map(text, reading["Condition"]["ArnNotLike"]["aws:PrincipalArn"])
    assert auditor not in json.dumps(writing)


def test_a_role_of_another_stack_may_read_the_backups(stack: cdk.Stack, vpc: ec2.IVpc) -> None:
    app = cast("cdk.App", stack.node.root)
    role = iam.Role(cdk.Stack(app, "Audit"), "Auditor", assumed_by=iam.AccountRootPrincipal())
    EtcdCluster(stack, "Orders", vpc=vpc).grant_read_backups(role)
    template = app.synth().get_stack_by_name("Shop").template
    policy = only(without_archives(template), "AWS::S3::BucketPolicy")["PolicyDocument"]["Statement"]
    (allowed,) = (each for each in policy if each["Effect"] == "Allow")
    assert "s3:GetObject*" in allowed["Action"]
    assert "Audit" in json.dumps(allowed["Principal"])


def test_a_zone_that_is_imported_by_its_id_needs_its_name(stack: cdk.Stack, vpc: ec2.IVpc) -> None:
    zone = route53.HostedZone.from_hosted_zone_id(stack, "Zone", "Z0123456789ABCDEFGHIJ")
    cluster = EtcdCluster(stack, "Orders", vpc=vpc, dns_zone_id=zone, dns_zone_name="shop.internal")
    assert cluster.endpoint == "https://orders.shop.internal:2379"


def test_two_clusters_with_the_same_name_in_one_environment_are_refused() -> None:
    app = cdk.App(context=UNBUNDLED, outdir=tempfile.mkdtemp(dir=APPS.name))
    here, there = (cdk.Environment(account="111122223333", region=region) for region in ("eu-west-1", "eu-west-2"))
    for name, env in (("A", here), ("B", there), ("C", None), ("D", None)):
        EtcdCluster(cdk.Stack(app, name, env=env), "Orders")
    for name, env in (("E", here), ("F", there)):
        with pytest.raises(SettingsError, match="etcd:cluster_name: got 'Orders', expected another name"):
            EtcdCluster(cdk.Stack(app, name, env=env), "Orders")


def test_the_construct_warns_of_settings_in_the_context() -> None:
    stack = cdk.Stack(cdk.App(context=UNBUNDLED | {"etcd:size": 5}, outdir=tempfile.mkdtemp(dir=APPS.name)))
    EtcdCluster(stack, "Orders")
    (warning,) = Annotations.from_stack(stack).find_warning("*", Match.string_like_regexp("etcd:size"))
    assert "has no effect on EtcdCluster. Use the argument size instead" in str(warning.entry.data)


EXAMPLES = [*sorted((ROOT / "examples").glob("*.py")), ROOT / "examples" / "shop" / "app.py"]


@pytest.mark.parametrize("example", EXAMPLES, ids=lambda path: f"{path.parent.name}/{path.stem}")
def test_each_example_synthesizes_a_valid_template(
    example: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cdk, "App", functools.partial(cdk.App, context=UNBUNDLED, outdir=str(tmp_path)))
    monkeypatch.syspath_prepend(example.parent)
    runpy.run_path(str(example), run_name="__main__")
    lint(json.loads((tmp_path / "Shop.template.json").read_text(encoding="utf-8")), tmp_path)
