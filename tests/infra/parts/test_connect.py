"""The permissions for ``etcd-aws connect``."""

import pytest
from aws_cdk import assertions
from aws_cdk import aws_iam as iam

from etcd_aws_cdk import EtcdCluster
from etcd_aws_cdk.settings.model import SettingsError
from tests.infra.permissions import ACCOUNT, REGION, IamCall, Policies


def test_grant_connect_allows_a_tunnel_to_the_members_and_no_shell(stack):
    cluster = EtcdCluster(stack, "Orders", session_manager=True)
    cluster.grant_connect(iam.Role(stack, "Developer", assumed_by=iam.ServicePrincipal("ec2.amazonaws.com")))
    instance, tag = f"arn:aws:ec2:{REGION}:{ACCOUNT}:instance/i-1", "ssm:resourceTag/etcd-aws-cluster"
    unchecked = {tag: "Orders", "ssm:SessionDocumentAccessCheck": "false"}
    session, me = f"arn:aws:ssm:{REGION}:{ACCOUNT}:session/alice-0a1b2c3d4e5f", "AROAEXAMPLE:alice"
    calls = [
        *(
            IamCall(
                "Developer",
                action,
                session,
                allowed=owner == me,
                context={"aws:userid": me, "ssm:resourceTag/aws:ssmmessages:session-id": owner},
            )
            for action in ("ssm:ResumeSession", "ssm:TerminateSession")
            for owner in (me, f"{me}2")
        ),
        IamCall("Developer", "ssmmessages:OpenDataChannel", "*"),
        IamCall("Developer", "ssm:StartSession", instance, context={tag: "Orders"}),
        IamCall("Developer", "ssm:StartSession", instance, allowed=False, context={tag: "Users"}),
        IamCall("Developer", "ssm:StartSession", instance, allowed=False, context=unchecked),
        IamCall("Developer", "ssm:SendCommand", instance, allowed=False, context={tag: "Orders"}),
        IamCall(
            "Developer",
            "ssm:StartSession",
            f"arn:aws:ssm:{REGION}:{ACCOUNT}:document/SSM-SessionManagerRunShell",
            allowed=False,
        ),
    ]
    assert Policies(assertions.Template.from_stack(stack).to_json()).mismatches(calls) == []


def test_grant_connect_needs_session_manager(stack):
    with pytest.raises(SettingsError, match="session_manager=True"):
        EtcdCluster(stack, "Orders").grant_connect(iam.Role.from_role_name(stack, "Developer", "developer"))
