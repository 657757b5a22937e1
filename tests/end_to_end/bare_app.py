"""A user's app whose cluster has only the arguments in the context: the lab's network and platform, and any clients."""

import os

import aws_cdk as cdk

from etcd_aws_cdk import EtcdCluster
from etcd_aws_cdk.settings.model import KEY_PREFIX

app = cdk.App()
env = cdk.Environment(account=os.environ["CDK_DEFAULT_ACCOUNT"], region=os.environ["CDK_DEFAULT_REGION"])
arguments = {key: value for key, value in app.node.get_all_context().items() if key.startswith(KEY_PREFIX)}

EtcdCluster(cdk.Stack(app, "Data", env=env), "etcd", **arguments)
app.synth()
