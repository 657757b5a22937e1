"""A CDK app with a company's habits: it looks up its VPC and its hosted zone, and gives all roles one IAM path.

Besides the cluster's settings, the context has ``construct_id``.
"""

import os

import aws_cdk as cdk
import jsii
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_iam as iam
from aws_cdk import aws_route53 as route53

from etcd_aws_cdk import EtcdCluster
from etcd_aws_cdk.settings.model import KEY_PREFIX


@jsii.implements(cdk.IAspect)
class CompanyPath:
    """Replaces the path of each role."""

    def visit(self, node):
        if isinstance(node, iam.CfnRole):
            node.add_property_override("Path", "/teams/")


app = cdk.App()
env = cdk.Environment(account=os.environ["CDK_DEFAULT_ACCOUNT"], region=os.environ["CDK_DEFAULT_REGION"])
context = app.node.get_all_context()
settings = {key.removeprefix(KEY_PREFIX): value for key, value in context.items() if key.startswith(KEY_PREFIX)}

stack = cdk.Stack(app, "Data", env=env)
vpc = ec2.Vpc.from_lookup(stack, "Vpc", vpc_id=settings.pop("vpc_id"))
zone = route53.HostedZone.from_lookup(stack, "Zone", domain_name=settings["dns_zone_name"], private_zone=True)
cluster = EtcdCluster(stack, context["construct_id"], vpc=vpc, dns_zone_id=zone, **settings)
cluster.grant_client(user="shop", write=["/shop/"], secret=True)

cdk.Aspects.of(app).add(CompanyPath())
app.synth()
