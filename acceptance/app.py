"""The CDK app for the client stack: two functions in the cluster's VPC, and the permissions of two people."""

import json
import os
import tempfile
from collections.abc import Mapping, Sequence
from typing import cast

import aws_cdk as cdk
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_iam as iam
from aws_cdk import aws_lambda as lambda_
from aws_cdk import aws_secretsmanager as secretsmanager
from constructs import Construct

from acceptance.names import CLIENT_ROLE, CLIENT_STACK, CLIENT_USER, COLLEAGUE_ROLE, EXAMPLE_USER, OPERATOR_ROLE, STACK
from acceptance.workspace import ROOT
from etcd_aws_cdk.parts.connect import connect_statements
from etcd_aws_cdk.settings.model import Settings
from etcd_aws_cdk.settings.rules import read_settings
from etcd_aws_cdk.stack import EtcdCluster, EtcdClusterStack
from etcd_aws_cdk.support.bundling import SOURCES, function_code
from etcd_aws_cdk.support.functions import make_function
from etcd_aws_cluster.api.clients import user_secret_name
from etcd_aws_cluster.api.names import parameter_prefix, signer_name
from examples.shop.shop_function import ShopFunction

_CLIENT_CODE = """
import json, os, sys, time, urllib.error, urllib.request
import boto3
sys.path.append("/opt")  # the layer
from etcd_aws_cluster.runtime.client_tls import ClientTls, context_of, supplied_credentials, signed_credentials

tls = ClientTls(lambda: signed_credentials(boto3.session.Session(), os.environ["SIGNER"]), now=time.time)

def handle(event, _):
    secret = boto3.client("secretsmanager").get_secret_value(SecretId=os.environ["SECRET"])["SecretString"]
    if event["from_secret"]:
        context = context_of(supplied_credentials("secret", secret, time.time()))
    else:
        context = tls()

    def post(path, body, **headers):
        request = urllib.request.Request(event["endpoint"] + path, json.dumps(body).encode(), headers)
        try:
            with urllib.request.urlopen(request, timeout=5, context=context) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            raise RuntimeError(error.read().decode()) from None

    if event["anonymous"]:
        return post("/v3/kv/txn", event["body"])

    user = json.loads(secret)
    token = post("/v3/auth/authenticate", {"name": user["username"], "password": user["password"]})["token"]
    return post("/v3/kv/txn", event["body"], Authorization=token)
"""
"""Sends one transaction to etcd's JSON gateway. It gets its certificate and its password as any client does."""


class ClientStack(cdk.Stack):
    """An application's stack, which knows the cluster only by its outputs.

    Args:
        settings: The cluster's settings.
        outputs: The outputs of the cluster's stack, with its ``VpcId`` and one ``SubnetId``.
    """

    def __init__(self, scope: Construct, settings: Settings, outputs: Mapping[str, str], env: cdk.Environment) -> None:
        super().__init__(scope, CLIENT_STACK, env=env)
        vpc = ec2.Vpc.from_vpc_attributes(
            self,
            "Vpc",
            vpc_id=outputs["VpcId"],
            availability_zones=["any"],
            private_subnet_ids=[outputs["SubnetId"]],
        )
        security_groups = [
            ec2.SecurityGroup(self, "Egress", vpc=vpc),
            ec2.SecurityGroup.from_security_group_id(self, "EtcdClient", outputs["ClientSecurityGroupId"]),
        ]

        self._add_client(settings, vpc, security_groups)
        self._add_example(settings, vpc, security_groups)
        self._allow_operator(settings.cluster_name, outputs["BackupBucket"])

    def add_colleague(self, cluster: EtcdCluster) -> None:
        """Add a role with ``grant_status``. From another stack, that grant has to predict the log group's name."""
        role = iam.Role(self, "Colleague", role_name=COLLEAGUE_ROLE, assumed_by=iam.AccountRootPrincipal())
        cluster.grant_status(role)

    def _add_client(self, settings: Settings, vpc: ec2.IVpc, security_groups: Sequence[ec2.ISecurityGroup]) -> None:
        cluster = settings.cluster_name
        # The controller's code can request a certificate, so the client gets that code as a layer.
        controller_code = function_code(SOURCES / "lambda_src", "requirements.lock", settings, stack=self)
        client = make_function(
            Construct(self, "Client"),
            settings,
            code=lambda_.Code.from_inline(_CLIENT_CODE),
            handler="index.handle",
            layers=[lambda_.LayerVersion(self, "ClientLayer", code=controller_code)],
            environment={"SIGNER": signer_name(cluster), "SECRET": user_secret_name(cluster, CLIENT_USER)},
            timeout=cdk.Duration.seconds(30),
            role=iam.Role.from_role_name(self, "ClientRole", CLIENT_ROLE),
            vpc=vpc,
            security_groups=security_groups,
        )

        # A later step encrypts the client's secret with a new key.
        all_keys = f"arn:{self.partition}:kms:{self.region}:{self.account}:key/*"
        client.add_to_role_policy(iam.PolicyStatement(actions=["kms:Decrypt"], resources=[all_keys]))
        cdk.CfnOutput(self, "ClientName", value=client.function_name)

    def _add_example(self, settings: Settings, vpc: ec2.IVpc, security_groups: Sequence[ec2.ISecurityGroup]) -> None:
        """Add the function of ``examples/shop``, as ``other_repository.py`` does there."""
        function = ShopFunction(
            self,
            "Example",
            vpc=vpc,
            security_groups=security_groups,
            runtime=settings.function_runtime,
            architecture=settings.function_architecture,
        )

        secret_name = user_secret_name(settings.cluster_name, EXAMPLE_USER)
        secret = secretsmanager.Secret.from_secret_name_v2(self, "ExampleSecret", secret_name)
        secret.grant_read(function)
        function.add_to_role_policy(_denial_of_other_secrets(secret_name))
        function.add_environment("ETCD_SECRET", secret.secret_name)
        cdk.CfnOutput(self, "ExampleName", value=function.function_name)

    def _allow_operator(self, cluster: str, bucket_name: str) -> None:
        """Let the operator connect, export, import and clone, with the permissions that the manual lists."""
        role = iam.Role.from_role_name(self, "Operator", OPERATOR_ROLE)

        def allow(actions: list[str], *resources: str) -> None:
            role.add_to_principal_policy(iam.PolicyStatement(actions=actions, resources=list(resources)))

        def arn(service: str, resource: str) -> str:
            return f"arn:{self.partition}:{service}:{self.region}:{self.account}:{resource}"

        group = arn("autoscaling", f"autoScalingGroup:*:autoScalingGroupName/{cluster}")
        parameters = arn("ssm", f"parameter{parameter_prefix(cluster)}/*")
        bucket = f"arn:{self.partition}:s3:::{bucket_name}"

        allow(["autoscaling:DescribeAutoScalingGroups"], "*")
        allow(["autoscaling:UpdateAutoScalingGroup"], group)
        allow(["lambda:InvokeFunction"], arn("lambda", f"function:etcd-*-{cluster}"))
        allow(["ssm:GetParameter", "ssm:GetParameterHistory", "ssm:PutParameter"], parameters)
        allow(["s3:*"], bucket, f"{bucket}/*")
        allow(["s3:GetObject*", "s3:ListBucket*"], f"arn:{self.partition}:s3:::{cluster}-copy*")
        allow(["kms:Decrypt", "kms:GenerateDataKey"], f"arn:{self.partition}:kms:*:{self.account}:key/*")

        # The step read_the_ca checks that the secret's own policy denies this.
        allow(["secretsmanager:GetSecretValue"], arn("secretsmanager", "secret:*Certificates*"))

        for statement in connect_statements(self, cluster):  # the same statements as grant_connect
            role.add_to_principal_policy(statement)


def _denial_of_other_secrets(own_secret_name: str) -> iam.PolicyStatement:
    """Return the manual's statement. Only AWS can show that its condition lets a client read its own secret."""
    _, section = (ROOT / "docs" / "security.md").read_text("utf-8").split("### Protect the clients' secrets\n")
    example = section.partition("```json")[2].partition("```")[0]
    (statement,) = json.loads(example.replace(user_secret_name("orders", "shop"), own_secret_name))["Statement"]
    return iam.PolicyStatement.from_json(statement)


if __name__ == "__main__":
    app = cdk.App()
    settings = read_settings(app.node.get_all_context())
    cluster_outputs = json.loads(app.node.get_context("cluster"))
    env = cdk.Environment(account=os.environ["CDK_DEFAULT_ACCOUNT"], region=os.environ["CDK_DEFAULT_REGION"])
    client_stack = ClientStack(app, settings, cluster_outputs, env)

    with tempfile.TemporaryDirectory() as folder:  # the cluster is in an app of its own, so that cdk does not deploy it
        cluster_stack = EtcdClusterStack(cdk.App(auto_synth=False, outdir=folder), STACK, settings=settings, env=env)
        client_stack.add_colleague(cast("EtcdCluster", cluster_stack.node.default_child))
        app.synth()
