"""A cluster that uses the app's own subnets, encryption key, DNS zone and alarm topic."""

import os

import aws_cdk as cdk
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_kms as kms
from aws_cdk import aws_route53 as route53
from aws_cdk import aws_sns as sns
from constructs import Construct

from etcd_aws_cdk import EtcdCluster

ADMIN_ROLE = "Admin"  # your own IAM role, with which you run etcd-aws connect and etcd-aws restore


class Shop(cdk.Stack):
    """Orders are stored in etcd, which runs in dedicated subnets."""

    def __init__(self, scope: Construct, construct_id: str, env: cdk.Environment) -> None:
        super().__init__(scope, construct_id, env=env)
        private = ec2.SubnetType.PRIVATE_WITH_EGRESS
        vpc = ec2.Vpc(
            self,
            "Vpc",
            max_azs=3,
            nat_gateways=1,
            subnet_configuration=[
                ec2.SubnetConfiguration(name="Public", subnet_type=ec2.SubnetType.PUBLIC, cidr_mask=24),
                ec2.SubnetConfiguration(name="Shop", subnet_type=private, cidr_mask=24),
                ec2.SubnetConfiguration(name="Data", subnet_type=private, cidr_mask=24),
            ],
        )
        cluster = EtcdCluster(
            self,
            "Orders",
            cluster_name="Orders",
            size=3,
            etcd_version="3.7",
            auth=True,
            member_logs=True,
            session_manager=True,
            clients=[{"role": ADMIN_ROLE, "user": "admin", "admin": True}],
            backup_operator_role=ADMIN_ROLE,
            vpc=vpc,
            vpc_subnets=ec2.SubnetSelection(subnet_group_name="Data"),
            volume_kms_key=kms.Key(self, "Key", enable_key_rotation=True),
            dns_zone_id=route53.PrivateHostedZone(self, "Zone", vpc=vpc, zone_name="shop.internal"),
            alarm_topic_arn=sns.Topic(self, "OnCall"),
        )
        cdk.CfnOutput(self, "EtcdUrl", value=cluster.endpoint)  # https://orders.shop.internal:2379


app = cdk.App()
env = cdk.Environment(account=os.environ.get("CDK_DEFAULT_ACCOUNT"), region=os.environ.get("CDK_DEFAULT_REGION"))
Shop(app, "Shop", env)
app.synth()
