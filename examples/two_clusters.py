"""Two clusters in one VPC, with an alarm of your own, and a role that may download the backups."""

import os

import aws_cdk as cdk
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_iam as iam
from constructs import Construct

from etcd_aws_cdk import EtcdCluster

ADMIN_ROLE = "Admin"  # your own IAM role, with which you run etcd-aws connect and etcd-aws restore


class Shop(cdk.Stack):
    """The cluster for orders survives failures. The cluster for tests is stopped outside working hours."""

    def __init__(self, scope: Construct, construct_id: str, env: cdk.Environment) -> None:
        super().__init__(scope, construct_id, env=env)
        vpc = ec2.Vpc(self, "Vpc", max_azs=3, nat_gateways=1)
        orders = EtcdCluster(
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
        )
        EtcdCluster(
            self,
            "Tests",
            cluster_name="Tests",
            size=1,
            etcd_version="3.7",
            auth=True,
            member_logs=True,
            session_manager=True,
            clients=[{"role": ADMIN_ROLE, "user": "admin", "admin": True}],
            backup_operator_role=ADMIN_ROLE,
            vpc=vpc,
            working_hours="Mon-Fri 7:00-19:00 UTC",
        )

        orders.metric("DatabaseUsage").create_alarm(self, "HalfFull", threshold=50, evaluation_periods=3)
        auditor = iam.Role(self, "Auditor", assumed_by=iam.AccountRootPrincipal())
        orders.grant_read_backups(auditor)


app = cdk.App()
env = cdk.Environment(account=os.environ.get("CDK_DEFAULT_ACCOUNT"), region=os.environ.get("CDK_DEFAULT_REGION"))
Shop(app, "Shop", env)
app.synth()
