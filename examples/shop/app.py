"""An etcd cluster, and a Lambda function in a second stack that uses it (docs/clients.md).

Install ``etcd-aws-cluster[cdk]`` (docs/construct.md), and run ``npx cdk deploy --all --app "python3 app.py"``. The
output ``Shop.Invoke`` is the command that runs the function.
"""

import os

import aws_cdk as cdk
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_secretsmanager as secretsmanager
from shop_function import ShopFunction

from etcd_aws_cdk import EtcdCluster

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
function = ShopFunction(shop, "Function", vpc=vpc)

# 1. Declare the client.
cluster.grant_client(user="shop", write=["/shop/"], secret=True)

# 2. Grant its secret, and open the port. Refer to the secret by name: with the construct that grant_client returns,
# this stack would import its ARN, and CloudFormation would refuse to remove the client.
secret = secretsmanager.Secret.from_secret_name_v2(shop, "EtcdSecret", "etcd-aws-cluster/orders/users/shop")
secret.grant_read(function)
function.connections.allow_to_default_port(cluster)

# 3. The function connects with the secret's name.
function.add_environment("ETCD_SECRET", secret.secret_name)

cdk.CfnOutput(shop, "Invoke", value=f"aws lambda invoke --function-name {function.function_name} /dev/stdout")
app.synth()
