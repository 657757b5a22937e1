"""The permissions for ``etcd-aws connect`` (docs/connect.md)."""

from aws_cdk import ArnFormat, Stack
from aws_cdk import aws_iam as iam

from etcd_aws_cluster.api.names import PORT_FORWARDING, status_name


def connect_statements(stack: Stack, cluster_name: str) -> list[iam.PolicyStatement]:
    """Return the statements that allow port forwarding to this cluster's members, but no shell on them.

    https://docs.aws.amazon.com/systems-manager/latest/userguide/getting-started-specify-session-document.html
    """
    status_function = stack.format_arn(
        service="lambda",
        resource="function",
        resource_name=status_name(cluster_name),
        arn_format=ArnFormat.COLON_RESOURCE_NAME,
    )
    document = stack.format_arn(service="ssm", account="", resource="document", resource_name=PORT_FORWARDING)
    sessions = stack.format_arn(service="ssm", resource="session", resource_name="*")
    return [
        # `etcd-aws connect` asks the status function which members it can connect to.
        iam.PolicyStatement(actions=["lambda:InvokeFunction"], resources=[status_function]),
        iam.PolicyStatement(
            actions=["ssm:StartSession"],
            resources=[stack.format_arn(service="ec2", resource="instance", resource_name="*")],
            conditions={
                "StringEquals": {"ssm:resourceTag/etcd-aws-cluster": cluster_name},
                # Without this, a session that names no document gets a shell.
                "BoolIfExists": {"ssm:SessionDocumentAccessCheck": "true"},
            },
        ),
        iam.PolicyStatement(actions=["ssm:StartSession"], resources=[document]),
        # Callers may resume and end only their own sessions. For a role, only this tag identifies a session's owner:
        # https://docs.aws.amazon.com/systems-manager/latest/userguide/getting-started-restrict-access-examples.html
        iam.PolicyStatement(
            actions=["ssm:ResumeSession", "ssm:TerminateSession"],
            resources=[sessions],
            conditions={"StringEquals": {"ssm:resourceTag/aws:ssmmessages:session-id": "${aws:userid}"}},
        ),
        # This action has no resource type. A channel opens only with the token that StartSession returns.
        iam.PolicyStatement(actions=["ssmmessages:OpenDataChannel"], resources=["*"]),
    ]
