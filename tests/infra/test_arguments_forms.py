"""Each argument that accepts a construct, and each ``grant_`` method, with each of CDK's ways to get a construct.

Also tests infra/etcd_aws_cdk/support/argument_values.py and infra/etcd_aws_cdk/support/lookups.py.
"""

import json
import re
from pathlib import Path

import aws_cdk as cdk
import cdk_nag
import pytest
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_kms as kms
from aws_cdk import aws_route53 as route53
from aws_cdk import aws_ssm as ssm

from etcd_aws_cdk import EtcdCluster
from etcd_aws_cdk.settings.markers import MayBeConstruct
from etcd_aws_cdk.settings.model import SettingsError, marked
from tests.infra import construct_forms as forms
from tests.infra.construct_forms import FACTORIES, Form, lookup_results, pending_lookups
from tests.support.templates import GROUP, LAUNCH_TEMPLATE, SOMEWHERE, make_app, properties_of

SETTINGS = marked(MayBeConstruct)
ARGUMENTS = {name: marker.interface for name, marker in SETTINGS.items()}
ARGUMENTS |= {"vpc": "IVpc", "vpc_subnets": "SubnetSelection"}
GRANTS = [name for name in dir(EtcdCluster) if name.startswith("grant_")]
ROLE_ONLY_GRANTS = ("grant_connect", "grant_status")
"""These methods change only the role's policy."""

FOR_SECOND_CLUSTER = ("backup_bucket", "controller_tls_source", "host_tls_source", "etcd_user_secret_arn")
"""These arguments replace the bucket, the signer and the users to which the roles get access."""
USED_BY = {
    "alarm_topic_arn": "AWS::CloudWatch::Alarm",
    "ami_id": LAUNCH_TEMPLATE,
    "backup_bucket": LAUNCH_TEMPLATE,
    "backup_operator_role": "AWS::S3::BucketPolicy",
    "controller_tls_source": "AWS::Lambda::Function",
    "dns_zone_id": "AWS::Lambda::Function",
    "etcd_user_secret_arn": "AWS::Lambda::Function",
    "grant_client": "AWS::Lambda::Permission",
    "grant_connect": "AWS::IAM::Policy",
    "grant_read_backups": "AWS::S3::BucketPolicy",
    "grant_status": "AWS::IAM::Policy",
    "host_tls_source": LAUNCH_TEMPLATE,
    "kms_key": "AWS::Logs::LogGroup",
    "volume_kms_key": LAUNCH_TEMPLATE,
    "vpc": "AWS::EC2::SecurityGroup",
    "vpc_subnets": GROUP,
}
"""For each argument and method, a type of resource that must get the construct's value."""
FLATCAR = {
    "operating_system": "flatcar",
    "ami_id": forms.IMAGE_ID,
    "agent_image": "s3://images/agent.tar@sha256:" + "0" * 64,
    "pki": "own",
    "controller_tls_source": "ssm:/controller",
}
CONTEXT = {
    "@aws-cdk/core:enablePartitionLiterals": True,  # as after `cdk init`
    "@aws-cdk/core:failSynthOnValidationErrors": False,  # as with the CDK CLI, which reads the report itself
    f"availability-zones:account={SOMEWHERE.account}:region={SOMEWHERE.region}": [forms.ZONE],
}


def new_stack(context=None):
    return cdk.Stack(make_app(CONTEXT | (context or {})), "Shop", env=SOMEWHERE)


class App:
    """An app that gets all its constructs in one form, because a synthesis for each argument would take minutes."""

    def __init__(self, form, context=None):
        self.stack = new_stack(context)
        self.root = self.stack.node.root
        self.source = cdk.Stack(self.root, "Base", env=SOMEWHERE) if form is Form.OTHER_STACK else self.stack
        self.constructs = {
            name: FACTORIES[interface](self.source, form, name.replace("_", "-"))
            for name, interface in (ARGUMENTS | dict.fromkeys(GRANTS, "IRole")).items()
        }

        arguments = {name: self.constructs[name] for name in ARGUMENTS if name not in FOR_SECOND_CLUSTER}
        cluster = EtcdCluster(self.stack, "First", auth=True, session_manager=True, **arguments)
        for method in GRANTS:
            getattr(cluster, method)(self.constructs[method])
        # The placeholders of two roles may be equal, but must not count as a role that is named twice.
        cluster.grant_client(forms.role(self.source, form, "reader"), "reader", read=["/a/"], secret=True)

        arguments = {name: self.constructs[name] for name in (*FOR_SECOND_CLUSTER, "vpc", "ami_id")}
        EtcdCluster(self.stack, "Second", auth="manual", pki="own", monitoring=False, **arguments)

        cdk.Validations.of(self.root).add_plugins(cdk_nag.AwsSolutionsChecks(self.root))
        self.assembly = self.root.synth()
        self.templates = {artifact.stack_name: artifact.template for artifact in self.assembly.stacks}

    def nag_findings(self):
        """Return cdk-nag's findings as pairs of a construct's path and a rule."""
        report = json.loads(Path(self.assembly.directory, "validation-report.json").read_text())
        (nag_report,) = (plugin for plugin in report["pluginReports"] if plugin["pluginName"] == "AwsSolutions")
        return [
            (construct["constructPath"], violation["ruleName"])
            for violation in nag_report["violations"]
            for construct in violation["violatingConstructs"]
        ]

    def uses(self, name):
        """Return whether the value of an argument, or the role of a method, has reached its resources."""
        stack = self.source if name in ROLE_ONLY_GRANTS else self.stack
        resources = properties_of(self.templates[stack.stack_name], USED_BY[name])
        return flatten(stack.resolve(self._value(name))) in flatten(resources)

    def _value(self, name):
        construct = self.constructs[name]
        if isinstance(construct, str):
            return construct
        if name == "ami_id":
            return construct.get_image(self.stack).image_id
        if name == "vpc_subnets":
            return construct.subnets[0].subnet_id if construct.subnets else forms.SUBNET_ID
        if name in SETTINGS:
            return getattr(construct, SETTINGS[name].attribute)
        attribute = {"vpc": "vpc_id", **dict.fromkeys(ROLE_ONLY_GRANTS, "role_name")}.get(name, "role_arn")
        return getattr(construct, attribute)


def flatten(value):
    """Return a part of a template as one string, in which a value can be found even if CDK has joined it to others."""
    match value:
        case {"Fn::Join": [separator, list(parts)]}:
            return separator.join(flatten(part) for part in parts)
        case dict():
            return " ".join(f"{key}({flatten(part)})" for key, part in value.items())
        case list():
            return " ".join(flatten(part) for part in value)
    return str(value)


@pytest.mark.parametrize("form", Form)
def test_each_argument_and_grant_accepts_the_form(form):
    app = App(form)
    if form in {Form.LOOKUP, Form.PARAMETER}:
        app = App(form, lookup_results(app.root))

    assert not pending_lookups(app.root)
    assert [name for name in app.constructs if not app.uses(name)] == []
    assert not re.findall(r"(?i)dummy|pending\.invalid|pending lookup|Token\[", json.dumps(app.templates))
    messages = app.assembly.get_stack_by_name("Shop").messages
    assert [message.entry.data for message in messages if message.entry.type == "aws:cdk:error"] == []
    # As with CDK's own grants, the findings for the app's roles are the app's to acknowledge.
    assert [(path, rule) for path, rule in app.nag_findings() if path.split("/")[1] in {"First", "Second"}] == []


def stack_after_lookup(look_up, result):
    """Return the empty stack of an app's second run, in which this lookup has this result."""
    first_stack = new_stack()
    look_up(first_stack)
    (lookup,) = pending_lookups(first_stack.node.root)
    return new_stack({lookup["key"]: result})


def parameter(stack):
    return ssm.StringParameter.value_from_lookup(stack, "/shop/value")


@pytest.mark.parametrize("name", [*SETTINGS, "vpc_id", "dns_zone_name", "alarm_email"])
def test_the_real_value_of_a_parameter_is_validated(name):
    stack = stack_after_lookup(parameter, "wrong!")
    with pytest.raises(SettingsError, match=f"etcd:{name}: got 'wrong!', expected"):
        EtcdCluster(stack, "Orders", **{name: parameter(stack)})


INVALID_RESULTS = {
    "IHostedZone": {"Id": "wrong!", "Name": forms.DOMAIN},
    "IKey": {"keyId": "wrong!"},
    "IMachineImage": "wrong!",
}
"""A role is missing, because its setting uses only the name that the app has asked for."""


@pytest.mark.parametrize("name", [name for name, interface in ARGUMENTS.items() if interface in INVALID_RESULTS])
def test_the_real_value_of_a_looked_up_construct_is_validated(name):
    def look_up(stack):
        construct = FACTORIES[ARGUMENTS[name]](stack, Form.LOOKUP, "existing")
        if name == "ami_id":  # an image is looked up only when it is used
            construct.get_image(stack)
        return construct

    stack = stack_after_lookup(look_up, INVALID_RESULTS[ARGUMENTS[name]])
    with pytest.raises(SettingsError, match=f"etcd:{name}: got '.*wrong!', expected"):
        EtcdCluster(stack, "Orders", **{name: look_up(stack)})


def test_the_real_account_of_a_looked_up_role_is_validated():
    def look_up(stack):
        return forms.role(stack, Form.LOOKUP, "app")

    stack = stack_after_lookup(look_up, [{"Arn": "arn:aws:iam::123456789012:role/app"}])  # the placeholder's account
    with pytest.raises(SettingsError, match="grant_client: got a role of account 123456789012"):
        EtcdCluster(stack, "Orders", auth=True).grant_client(look_up(stack))


def test_a_pending_parameter_passes_where_a_token_does_not():
    stack = new_stack()
    value = parameter(stack)
    EtcdCluster(
        stack,
        "Orders",
        auth=True,
        vpc_id=value,
        host_tls_source=value,
        backup_bucket=value,
        alarm_email=value,
        **FLATCAR,
    )
    assert "/shop/value" in json.dumps(pending_lookups(stack.node.root))


def test_a_selection_of_subnets_may_be_a_dictionary(stack, vpc):
    cluster = EtcdCluster(stack, "Orders", vpc=vpc, vpc_subnets={"availability_zones": ["eu-west-1b"]})
    assert cluster.auto_scaling_group.node.default_child.vpc_zone_identifier == ["subnet-0123456789abcdef1"]


def in_vpc(stack, **arguments):
    return {"vpc": forms.vpc(stack, Form.NAME, "Vpc"), **arguments}


UNUSABLE_FORMS = {
    "a subnet without a zone": (
        lambda stack: in_vpc(
            stack, vpc_subnets=ec2.SubnetSelection(subnets=[ec2.Subnet.from_subnet_id(stack, "A", forms.SUBNET_ID)])
        ),
        "vpc_subnets: got 'Shop/A', .* Subnet.from_subnet_attributes",
    ),
    "a list of subnets": (
        lambda stack: in_vpc(stack, vpc_subnets=forms.subnet_selection(stack, Form.NAME, "A").subnets),
        "vpc_subnets: got a list, .* SubnetSelection",
    ),
    "an unknown group of subnets": (
        lambda stack: in_vpc(stack, vpc_subnets=ec2.SubnetSelection(subnet_group_name="Data")),
        "vpc_subnets: .*'Data'.* Available names: Private",
    ),
    "an endpoint for S3 without route tables": (
        lambda stack: in_vpc(stack, vpc_subnets=ec2.SubnetSelection(), egress="endpoints", create_vpc_endpoints="s3"),
        "vpc, vpc_subnets: got subnets without route tables.* Vpc.from_lookup",
    ),
    "a VPC without subnets": (
        lambda stack: {
            "vpc": ec2.Vpc.from_vpc_attributes(stack, "Vpc", vpc_id=forms.VPC_ID, availability_zones=[forms.ZONE])
        },
        "vpc: got 'Shop/Vpc', .* private_subnet_ids",
    ),
    "an id in place of a VPC": (lambda _: {"vpc": forms.VPC_ID}, "vpc: got 'vpc-.* Vpc.from_lookup"),
    "an exported id of a VPC": (
        lambda _: {"vpc_id": cdk.Fn.import_value("vpc")},
        "etcd:vpc_id: .* Vpc.from_vpc_attributes",
    ),
    "the id of a pending VPC": (
        lambda stack: {"vpc_id": forms.vpc(stack, Form.LOOKUP, "Vpc").vpc_id},
        "etcd:vpc_id: .* the construct itself as vpc$",
    ),
    "the id of a pending hosted zone": (
        lambda stack: {"dns_zone_id": forms.hosted_zone(stack, Form.LOOKUP, "Zone").hosted_zone_id},
        "etcd:dns_zone_id: .* the construct itself as dns_zone_id",
    ),
    "a typed placeholder": (lambda _: {"ami_id": "ami-1234"}, "etcd:ami_id: got 'ami-1234', expected an image id"),
    "a hosted zone without a name": (
        lambda stack: {"dns_zone_id": route53.HostedZone.from_hosted_zone_id(stack, "Zone", forms.HOSTED_ZONE_ID)},
        "etcd:dns_zone_id: got 'Shop/Zone', .* as dns_zone_name",
    ),
    "a hosted zone with an exported name": (
        lambda stack: {
            "dns_zone_id": route53.HostedZone.from_hosted_zone_attributes(
                stack, "Zone", hosted_zone_id=forms.HOSTED_ZONE_ID, zone_name=cdk.Fn.import_value("domain")
            )
        },
        "etcd:dns_zone_id: got 'Shop/Zone', .* as dns_zone_name",
    ),
    "an alias of a key": (
        lambda stack: {"kms_key": kms.Alias.from_alias_name(stack, "Key", "alias/data")},
        "etcd:kms_key: got 'arn:.*alias/data', .* Key.from_lookup",
    ),
    "a new alias of a key": (
        lambda stack: {"kms_key": kms.Key(stack, "Key").add_alias("alias/data")},
        "etcd:kms_key: .* pass its target key",
    ),
    "a new alias of the volumes' key": (
        lambda stack: {"volume_kms_key": kms.Key(stack, "Key").add_alias("alias/data")},
        "etcd:volume_kms_key: .* pass its target key",
    ),
    "an exported secret for Flatcar": (
        lambda stack: {"host_tls_source": forms.secret(stack, Form.EXPORT, "host"), **FLATCAR},
        "etcd:host_tls_source: .* Secret.from_secret_complete_arn",
    ),
}


@pytest.mark.parametrize(("make_arguments", "message"), UNUSABLE_FORMS.values(), ids=UNUSABLE_FORMS)
def test_the_refusal_of_a_form_names_the_argument_and_a_form_that_works(make_arguments, message):
    stack = new_stack()
    arguments = make_arguments(stack)
    with pytest.raises(SettingsError, match=f"^{message}"):
        EtcdCluster(stack, "Orders", auth=True, **arguments)
