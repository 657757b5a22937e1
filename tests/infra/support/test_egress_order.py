"""A deletion removes the app's endpoints and routes after the cluster, and no app gets a dependency cycle for that."""

import graphlib
import json
import re
from pathlib import Path

import aws_cdk as cdk
import pytest
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_iam as iam
from constructs import Construct

from etcd_aws_cdk import EtcdCluster
from tests.support.templates import GROUP, SOMEWHERE, make_app

AWS = ec2.InterfaceVpcEndpointAwsService
CLOSED = {"egress": "endpoints", "auth": True, "dns_zone_name": ""}
EGRESS = {"AWS::EC2::VPCEndpoint", "AWS::EC2::Route", "AWS::EC2::SubnetRouteTableAssociation"}


def isolated_vpc(stack):
    subnets = [ec2.SubnetConfiguration(name="Data", subnet_type=ec2.SubnetType.PRIVATE_ISOLATED)]
    return ec2.Vpc(stack, "Vpc", nat_gateways=0, subnet_configuration=subnets)


def add_endpoints(scope, vpc):
    endpoints = {"S3": ec2.GatewayVpcEndpoint(scope, "S3", vpc=vpc, service=ec2.GatewayVpcEndpointAwsService.S3)}
    for name, service in {"Ssm": AWS.SSM, "Secrets": AWS.SECRETS_MANAGER}.items():
        endpoints[name] = ec2.InterfaceVpcEndpoint(scope, name, vpc=vpc, service=service)
    return endpoints


def cluster_with_endpoints(stack, *, is_nested=False):
    vpc = isolated_vpc(stack)
    endpoints = add_endpoints(vpc, vpc)
    scope = cdk.NestedStack(stack, "Data") if is_nested else stack
    return EtcdCluster(scope, "Orders", vpc=vpc, **CLOSED), endpoints


def allow(endpoint, resource, principal=None):
    principals = [principal or iam.AnyPrincipal()]
    endpoint.add_to_policy(iam.PolicyStatement(actions=["*"], resources=[resource], principals=principals))


def group_id(cluster):
    return cdk.Stack.of(cluster).resolve(cluster.auto_scaling_group.node.default_child.logical_id)


# The apps


def endpoints_with_a_separate_rule(stack):
    cluster, endpoints = cluster_with_endpoints(stack)
    (security_group,) = endpoints["Ssm"].connections.security_groups
    ec2.CfnSecurityGroupIngress(
        stack,
        "EndpointRule",
        group_id=security_group.security_group_id,
        source_security_group_id=cluster.members_security_group.security_group_id,
        ip_protocol="-1",
    )


def policies_name_bucket_role_and_secret(stack):
    cluster, endpoints = cluster_with_endpoints(stack)
    allow(endpoints["S3"], cluster.backup_bucket.arn_for_objects("*"))
    allow(endpoints["Ssm"], "*", iam.ArnPrincipal(cluster.auto_scaling_group.role.role_arn))
    allow(endpoints["Secrets"], cluster.grant_client(user="shop", write=["/shop/"], secret=True).secret_arn)


def overrides_name_the_group(stack):
    cluster, endpoints = cluster_with_endpoints(stack)
    s3, ssm, secrets = (endpoint.node.default_child for endpoint in endpoints.values())
    s3.add_property_override("Tags", [{"Key": "for", "Value": cluster.auto_scaling_group.auto_scaling_group_name}])
    ssm.add_property_override("Tags", [{"Key": "for", "Value": cdk.Fn.sub(f"${{{group_id(cluster)}}}")}])
    secrets.add_override("DependsOn", group_id(cluster))


def endpoint_has_a_condition(stack):
    _, endpoints = cluster_with_endpoints(stack)
    condition = cdk.CfnCondition(stack, "IsIreland", expression=cdk.Fn.condition_equals(cdk.Aws.REGION, "eu-west-1"))
    endpoints["Ssm"].node.default_child.cfn_options.condition = condition


def nested_cluster(stack):
    cluster_with_endpoints(stack, is_nested=True)


def policy_names_bucket_of_nested_cluster(stack):
    cluster, endpoints = cluster_with_endpoints(stack, is_nested=True)
    allow(endpoints["S3"], cluster.backup_bucket.arn_for_objects("*"))


def nested_endpoints(stack):
    vpc = isolated_vpc(stack)
    add_endpoints(cdk.NestedStack(stack, "Endpoints"), vpc)
    EtcdCluster(stack, "Orders", vpc=vpc, **CLOSED)


def vpc_in_another_stack(stack):
    vpc = isolated_vpc(cdk.Stack(stack.node.root, "Net", env=SOMEWHERE))
    add_endpoints(vpc, vpc)
    EtcdCluster(stack, "Orders", vpc=vpc, **CLOSED)


def service_waits_for_cluster(stack):
    vpc = ec2.Vpc(stack, "Vpc")
    service = Construct(stack, "Service")
    ec2.InterfaceVpcEndpoint(service, "Queue", vpc=vpc, service=AWS.SQS)
    service.node.add_dependency(EtcdCluster(stack, "Orders", vpc=vpc))


def one_cluster_after_another(stack):
    first = EtcdCluster(stack, "Orders")
    EtcdCluster(stack, "Tests").node.add_dependency(first)


def endpoints_of_another_cluster(stack):
    vpc = isolated_vpc(stack)
    EtcdCluster(stack, "Tests", vpc=vpc, create_vpc_endpoints="all", **CLOSED)
    EtcdCluster(stack, "Orders", vpc=vpc, **CLOSED)


def nat_instances(stack):
    provider = ec2.NatProvider.instance_v2(instance_type=ec2.InstanceType("t4g.nano"))
    EtcdCluster(stack, "Orders", vpc=ec2.Vpc(stack, "Vpc", nat_gateway_provider=provider))


def endpoints_beside_the_vpc_and_after_the_cluster(stack):
    vpc = isolated_vpc(stack)
    EtcdCluster(stack, "Orders", vpc=vpc, **CLOSED)
    add_endpoints(stack, vpc)


UNORDERED = {
    endpoints_with_a_separate_rule: set(),
    policies_name_bucket_role_and_secret: set(),
    overrides_name_the_group: {"VpcS3", "VpcSsm", "VpcSecrets"},
    endpoint_has_a_condition: {"VpcSsm"},
    nested_cluster: set(),
    policy_names_bucket_of_nested_cluster: {"VpcS3"},
    nested_endpoints: set(),
    vpc_in_another_stack: set(),
    service_waits_for_cluster: {"ServiceQueue"},
    one_cluster_after_another: {"Tests"},
    endpoints_of_another_cluster: set(),
    nat_instances: set(),
    endpoints_beside_the_vpc_and_after_the_cluster: set(),
}
"""For each app, the beginnings of the logical ids of the egress that the cluster Orders cannot wait for."""


def transitive_needs(resources):
    """Return what each resource waits for. A cycle raises CycleError."""
    needs = {}
    for name, resource in resources.items():
        references = re.findall(r'(?:"Ref": "|"Fn::GetAtt": \["|\$\{)(\w+)', json.dumps(resource))
        depends_on = re.findall(r"\w+", json.dumps(resource.get("DependsOn", [])))
        needs[name] = {*references, *depends_on} & resources.keys()

    for name in list(graphlib.TopologicalSorter(needs).static_order()):
        needs[name] = needs[name].union(*(needs[other] for other in needs[name]))
    return needs


def unordered_egress(resources):
    needs = transitive_needs(resources)
    egress = {name for name, body in resources.items() if body["Type"] in EGRESS or name.startswith("Endpoint")}
    for name, resource in resources.items():
        is_group = resource["Type"] == GROUP and name.startswith("Orders")
        if is_group or name.startswith("DataNestedStack"):
            yield from egress - needs[name]


@pytest.mark.parametrize("build", UNORDERED, ids=lambda build: build.__name__)
def test_the_cluster_waits_for_all_egress_that_does_not_wait_for_the_cluster(build):
    app = make_app()
    build(cdk.Stack(app, "Shop", env=SOMEWHERE))

    templates = [json.loads(path.read_text("utf-8")) for path in Path(app.synth().directory).glob("*.template.json")]

    unordered = {name for template in templates for name in unordered_egress(template["Resources"])}
    expected = UNORDERED[build]
    assert {name for name in unordered if not name.startswith(tuple(expected))} == set()
    assert all(any(name.startswith(beginning) for name in unordered) for beginning in expected)
