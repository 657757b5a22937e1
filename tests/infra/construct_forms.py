"""CDK's usual ways to get each kind of construct, and the results of their lookups.

Each function returns one kind of construct. ``name`` is the construct's id, and makes its value unique.
"""

import json
import uuid
from enum import StrEnum
from pathlib import Path

from aws_cdk import Fn
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_iam as iam
from aws_cdk import aws_kms as kms
from aws_cdk import aws_route53 as route53
from aws_cdk import aws_s3 as s3
from aws_cdk import aws_secretsmanager as secretsmanager
from aws_cdk import aws_sns as sns
from aws_cdk import aws_ssm as ssm

from tests.support.templates import SOMEWHERE

IMAGE_ID = "ami-0123456789abcdef0"
VPC_ID = "vpc-0123456789abcdef0"
SUBNET_ID = "subnet-0123456789abcdef0"
HOSTED_ZONE_ID = "Z0123456789ABCDEFGHIJ"
DOMAIN = "shop.internal"
ZONE = "eu-west-1a"


class Form(StrEnum):
    """A way to get a construct. A kind that lacks one of these forms is imported by its id or ARN instead."""

    THIS_STACK = "this stack"
    OTHER_STACK = "other stack"
    NAME = "name or id"
    ARN = "ARN"
    LOOKUP = "lookup"
    PARAMETER = "looked-up parameter"
    EXPORT = "export"


def _identifier(scope, form, name, value):
    """Return an id, a name or an ARN: as an import, from an SSM parameter, or literally."""
    match form:
        case Form.EXPORT:
            return Fn.import_value(name)
        case Form.PARAMETER:
            return ssm.StringParameter.value_from_lookup(scope, _parameter_name(value))
    return value


def _parameter_name(value):
    """Return a name for an SSM parameter from which ``lookup_results`` can read the parameter's value."""
    return f"/{value.encode().hex()}/value"


def _arn(service, resource, region=SOMEWHERE.region):
    return f"arn:aws:{service}:{region}:{SOMEWHERE.account}:{resource}"


def _key_id(name):
    return str(uuid.uuid5(uuid.NAMESPACE_OID, name))


def key(scope, form, name):
    arn = _arn("kms", f"key/{_key_id(name)}")
    match form:
        case Form.THIS_STACK | Form.OTHER_STACK:
            return kms.Key(scope, name, enable_key_rotation=True)
        case Form.LOOKUP:
            return kms.Key.from_lookup(scope, name, alias_name=f"alias/{name}")
        case Form.PARAMETER:  # CDK's imports refuse the placeholder as an ARN, so apps pass the string
            return _identifier(scope, form, name, arn)
    return kms.Key.from_key_arn(scope, name, _identifier(scope, form, name, arn))


def topic(scope, form, name):
    match form:
        case Form.THIS_STACK | Form.OTHER_STACK:
            return sns.Topic(scope, name, enforce_ssl=True)
        case Form.PARAMETER:
            return _identifier(scope, form, name, _arn("sns", name))
    return sns.Topic.from_topic_arn(scope, name, _identifier(scope, form, name, _arn("sns", name)))


def secret(scope, form, name):
    arn = _arn("secretsmanager", f"secret:{name}-AbCdEf")
    match form:
        case Form.THIS_STACK | Form.OTHER_STACK:
            return secretsmanager.Secret(scope, name)
        case Form.NAME | Form.PARAMETER:
            return secretsmanager.Secret.from_secret_name_v2(scope, name, _identifier(scope, form, name, name))
    return secretsmanager.Secret.from_secret_complete_arn(scope, name, _identifier(scope, form, name, arn))


def bucket(scope, form, name):
    match form:
        case Form.THIS_STACK | Form.OTHER_STACK:
            return s3.Bucket(scope, name, versioned=True, enforce_ssl=True)
        case Form.NAME:
            return s3.Bucket.from_bucket_name(scope, name, name)
        case Form.PARAMETER:
            return _identifier(scope, form, name, name)
    return s3.Bucket.from_bucket_arn(scope, name, _identifier(scope, form, name, f"arn:aws:s3:::{name}"))


def role(scope, form, name):
    match form:
        case Form.THIS_STACK | Form.OTHER_STACK:
            return iam.Role(scope, name, assumed_by=iam.ServicePrincipal("ec2.amazonaws.com"))
        case Form.NAME | Form.PARAMETER:
            return iam.Role.from_role_name(scope, name, _identifier(scope, form, name, name))
        case Form.LOOKUP:
            return iam.Role.from_lookup(scope, name, role_name=name)
    arn = _arn("iam", f"role/teams/{name}", region="")
    return iam.Role.from_role_arn(scope, name, _identifier(scope, form, name, arn))


def hosted_zone(scope, form, name):
    match form:
        case Form.THIS_STACK | Form.OTHER_STACK:
            return route53.PrivateHostedZone(scope, name, zone_name=DOMAIN, vpc=vpc(scope, Form.NAME, f"{name}-vpc"))
        case Form.LOOKUP:
            return route53.HostedZone.from_lookup(scope, name, domain_name=DOMAIN, private_zone=True)
    zone_id = _identifier(scope, form, name, HOSTED_ZONE_ID)
    domain = DOMAIN if form is Form.EXPORT else _identifier(scope, form, name, DOMAIN)
    return route53.HostedZone.from_hosted_zone_attributes(scope, name, hosted_zone_id=zone_id, zone_name=domain)


def machine_image(scope, form, name):
    match form:
        case Form.THIS_STACK | Form.OTHER_STACK:
            return ec2.MachineImage.latest_amazon_linux2023()
        case Form.LOOKUP:
            return ec2.MachineImage.lookup(name=name)
        case Form.PARAMETER:
            return ec2.MachineImage.from_ssm_parameter(_parameter_name(IMAGE_ID), cached_in_context=True)
    return ec2.MachineImage.generic_linux({scope.region: _identifier(scope, form, name, IMAGE_ID)})


def vpc(scope, form, name):
    match form:
        case Form.THIS_STACK | Form.OTHER_STACK:
            return ec2.Vpc(scope, name, max_azs=1)
        case Form.LOOKUP:
            return ec2.Vpc.from_lookup(scope, name, vpc_name=name)
    subnet_ids = Fn.import_list_value(f"{name}-subnets", 1) if form is Form.EXPORT else [SUBNET_ID]
    vpc_id = _identifier(scope, form, name, VPC_ID)
    return ec2.Vpc.from_vpc_attributes(
        scope, name, vpc_id=vpc_id, availability_zones=[ZONE], private_subnet_ids=subnet_ids
    )


def subnet_selection(scope, form, name):
    match form:
        case Form.THIS_STACK | Form.OTHER_STACK:
            subnet = ec2.Subnet(scope, name, vpc_id=VPC_ID, availability_zone=ZONE, cidr_block="10.1.0.0/24")
        case Form.LOOKUP:
            return ec2.SubnetSelection(subnet_filters=[ec2.SubnetFilter.by_ids([SUBNET_ID])])
        case _:
            subnet_id = _identifier(scope, form, name, "subnet-0123456789abcdef1")
            subnet = ec2.Subnet.from_subnet_attributes(scope, name, subnet_id=subnet_id, availability_zone=ZONE)
    return ec2.SubnetSelection(subnets=[subnet])


FACTORIES = {
    "IBucket": bucket,
    "IHostedZone": hosted_zone,
    "IKey": key,
    "IMachineImage": machine_image,
    "IRole": role,
    "ISecret": secret,
    "ITopic": topic,
    "IVpc": vpc,
    "SubnetSelection": subnet_selection,
}


def pending_lookups(app):
    """Synthesize an app, and return the lookups that it requests from the CDK CLI."""
    manifest = json.loads(Path(app.synth().directory, "manifest.json").read_text())
    return manifest.get("missing", [])


def lookup_results(app):
    """Synthesize an app, and return the context that the CDK CLI would add for the app's next run."""
    return {lookup["key"]: _result(lookup["provider"], lookup["props"]) for lookup in pending_lookups(app)}


def _result(provider, query):
    match provider:
        case "ssm":
            return bytes.fromhex(query["parameterName"].split("/")[1]).decode()
        case "ami":
            return IMAGE_ID
        case "hosted-zone":
            return {"Id": f"/hostedzone/{HOSTED_ZONE_ID}", "Name": f"{DOMAIN}."}
        case "key-provider":
            return {"keyId": _key_id(query["aliasName"])}
        case "cc-api-provider":
            return [{"Arn": _arn("iam", f"role/teams/{query['exactIdentifier']}", region="")}]
        case "vpc-provider":
            subnet = {"subnetId": SUBNET_ID, "cidr": "10.0.0.0/24", "availabilityZone": ZONE, "routeTableId": "rtb-01"}
            groups = [{"name": "Private", "type": "Private", "subnets": [subnet]}]
            return {"vpcId": VPC_ID, "vpcCidrBlock": "10.0.0.0/16", "availabilityZones": [], "subnetGroups": groups}
    raise AssertionError(f"no result for the provider {provider}")
