"""An etcd cluster, and an ECS service in a second stack that may use it (docs/clients.md)."""

import os

import aws_cdk as cdk
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_ecs as ecs
from aws_cdk import aws_secretsmanager as secretsmanager

from etcd_aws_cdk import EtcdCluster

IMAGE = "example/shop"  # your application's image
ADMIN_ROLE = "Admin"  # your own IAM role, with which you run etcd-aws connect and etcd-aws restore

app = cdk.App()
env = cdk.Environment(account=os.environ.get("CDK_DEFAULT_ACCOUNT"), region=os.environ.get("CDK_DEFAULT_REGION"))

data = cdk.Stack(app, "Data", env=env)
vpc = ec2.Vpc(data, "Vpc", max_azs=3, nat_gateways=1)
cluster = EtcdCluster(
    data,
    "orders",
    cluster_name="orders",
    size=3,
    etcd_version="3.7",
    auth=True,
    member_logs=True,
    session_manager=True,
    clients=[{"role": ADMIN_ROLE, "user": "admin", "admin": True}],
    backup_operator_role=ADMIN_ROLE,
    vpc=vpc,
)

shop = cdk.Stack(app, "Shop", env=env)
task = ecs.FargateTaskDefinition(shop, "Task")
container = task.add_container("Shop", image=ecs.ContainerImage.from_registry(IMAGE))
service = ecs.FargateService(
    shop,
    "Service",
    cluster=ecs.Cluster(shop, "Ecs", vpc=vpc),
    task_definition=task,
    min_healthy_percent=100,
    circuit_breaker=ecs.DeploymentCircuitBreaker(rollback=True),
)

cluster.grant_client(user="shop", write=["/shop/"], secret=True)

# By name, because CloudFormation would refuse to remove the client while this stack imports its secret's ARN.
secret = secretsmanager.Secret.from_secret_name_v2(shop, "EtcdSecret", "etcd-aws-cluster/orders/users/shop")
secret.grant_read(task.task_role)
service.connections.allow_to_default_port(cluster)
container.add_environment("ETCD_SECRET", secret.secret_name)

app.synth()
