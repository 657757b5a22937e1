"""A CDK app with a cluster in the stack Data, and a stack for each application. An application is only an IAM role.

Besides the cluster's settings, the context has:

- ``granted``: a JSON list with the arguments of each call of ``grant_client``.
- ``by_name``: a JSON object with the user of each stack that refers to its secret by name, as the examples do. A stack
  whose user is null has no grant.
- ``by_export``: the same for stacks that use the secret which ``grant_client`` returns.
"""

import json
import os

import aws_cdk as cdk
from aws_cdk import aws_iam as iam
from aws_cdk import aws_secretsmanager as secretsmanager

from etcd_aws_cdk import EtcdCluster
from etcd_aws_cdk.settings.model import KEY_PREFIX
from etcd_aws_cluster.api.clients import user_secret_name

app = cdk.App()
env = cdk.Environment(account=os.environ["CDK_DEFAULT_ACCOUNT"], region=os.environ["CDK_DEFAULT_REGION"])
context = app.node.get_all_context()

data = cdk.Stack(app, "Data", env=env)
settings = {key.removeprefix(KEY_PREFIX): value for key, value in context.items() if key.startswith(KEY_PREFIX)}
cluster = EtcdCluster(data, "etcd", **settings)
returned_secrets = {entry["user"]: cluster.grant_client(**entry) for entry in json.loads(context["granted"])}


def add_application(name):
    stack = cdk.Stack(app, name, env=env)
    stack.add_dependency(data)  # as a real application does through the VPC
    return iam.Role(stack, "Role", role_name=name, assumed_by=iam.AccountRootPrincipal())


for name, user in json.loads(context["by_name"]).items():
    role = add_application(name)
    if user:
        secret_name = user_secret_name(cluster.cluster_name, user)
        secretsmanager.Secret.from_secret_name_v2(role.stack, "EtcdSecret", secret_name).grant_read(role)

for name, user in json.loads(context["by_export"]).items():
    returned_secrets[user].grant_read(add_application(name))

app.synth()
