"""The same function in an app that knows only the outputs of the cluster "orders" (docs/clients.md).

The cluster must declare the client: ``{"user": "shop", "write": ["/shop/"], "secret": true}``.
"""

import os

import aws_cdk as cdk
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_secretsmanager as secretsmanager
from shop_function import ShopFunction

VPC_ID = "vpc-0123456789abcdef0"  # the cluster's VPC

app = cdk.App()
env = cdk.Environment(account=os.environ.get("CDK_DEFAULT_ACCOUNT"), region=os.environ.get("CDK_DEFAULT_REGION"))
shop = cdk.Stack(app, "Shop", env=env)
vpc = ec2.Vpc.from_lookup(shop, "Vpc", vpc_id=VPC_ID)

group_id = cdk.Fn.import_value("etcd-aws-cluster-orders-client-security-group")
etcd_clients = ec2.SecurityGroup.from_security_group_id(shop, "EtcdClients", group_id, mutable=False)
own_group = ec2.SecurityGroup(shop, "Egress", vpc=vpc)  # etcd's group does not allow calls to Secrets Manager
function = ShopFunction(shop, "Function", vpc=vpc, security_groups=[own_group, etcd_clients])

secret = secretsmanager.Secret.from_secret_name_v2(shop, "EtcdSecret", "etcd-aws-cluster/orders/users/shop")
secret.grant_read(function)
function.add_environment("ETCD_SECRET", secret.secret_name)

app.synth()
