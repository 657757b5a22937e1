"""An app with its own VPC, an etcd cluster, and an EC2 instance that may use it (docs/clients.md).

Install ``etcd-aws-cluster[cdk]`` (docs/construct.md), and deploy it with ``npx cdk deploy --app "python3 app.py"``.
"""

import os

import aws_cdk as cdk
from aws_cdk import aws_ec2 as ec2
from constructs import Construct

from etcd_aws_cdk import EtcdCluster

ADMIN_ROLE = "Admin"  # your own IAM role, with which you run etcd-aws connect and etcd-aws restore


class Shop(cdk.Stack):
    """Orders are stored in etcd."""

    def __init__(self, scope: Construct, construct_id: str, env: cdk.Environment) -> None:
        super().__init__(scope, construct_id, env=env)
        vpc = ec2.Vpc(self, "Vpc", max_azs=3, nat_gateways=1)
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
        )
        app = ec2.Instance(
            self,
            "App",
            vpc=vpc,
            instance_type=ec2.InstanceType("t4g.micro"),
            machine_image=ec2.MachineImage.latest_amazon_linux2023(cpu_type=ec2.AmazonLinuxCpuType.ARM_64),
        )

        # Declare the client, let the instance read the client's secret, and open etcd's port.
        # In another stack, refer to the secret by name instead, as shop/app.py does.
        secret = cluster.grant_client(user="shop", write=["/shop/"], read=["/config/"], secret=True)
        secret.grant_read(app)
        app.connections.allow_to_default_port(cluster)

        # The application that you install finds the secret's name and region in this file.
        app.add_user_data(
            f"echo ETCD_SECRET={secret.secret_name} >> /etc/environment",
            f"echo AWS_DEFAULT_REGION={self.region} >> /etc/environment",
        )


app = cdk.App()
# With an environment, CDK looks up zones and images once. Without it, any deployment may replace the members.
env = cdk.Environment(account=os.environ.get("CDK_DEFAULT_ACCOUNT"), region=os.environ.get("CDK_DEFAULT_REGION"))
Shop(app, "Shop", env)
app.synth()
