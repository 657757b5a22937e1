"""IAM roles that an operator has written from docs/permissions.md of release 0.4.0. Never add a permission here."""

import json

from lab.deployment import ACCOUNT

_FUNCTION = f"arn:aws:lambda:*:{ACCOUNT}:function:etcd-{{}}-etcd"
_PARAMETER = f"arn:aws:ssm:*:{ACCOUNT}:parameter/etcd-aws-cluster/etcd/{{}}"
_STACK_ACTIONS = "DescribeStacks ListStackResources DeleteStack ListImports CancelUpdateStack GetTemplate"
_GROUP_ACTIONS = (
    "DescribeLifecycleHooks UpdateAutoScalingGroup ResumeProcesses DeleteLifecycleHook "
    "TerminateInstanceInAutoScalingGroup"
)


def _allow(service, actions, resource="*"):
    return {"Effect": "Allow", "Action": [f"{service}:{action}" for action in actions.split()], "Resource": resource}


def _invoke(function):
    return _allow("lambda", "InvokeFunction", _FUNCTION.format(function))


_STATEMENTS = {
    "stop": [_invoke("status"), _allow("autoscaling", "UpdateAutoScalingGroup")],
    "restore": [
        _invoke("backup"),
        _invoke("status"),
        _allow("autoscaling", "UpdateAutoScalingGroup"),
        _allow("ssm", "GetParameter GetParameterHistory PutParameter", _PARAMETER.format("*")),
    ],
    "destroy": [
        _invoke("backup"),
        _allow("ssm", "GetParameter", _PARAMETER.format("record")),
        _allow("cloudformation", _STACK_ACTIONS),
        _allow("autoscaling", _GROUP_ACTIONS),
        _allow("ec2", "DescribeNetworkInterfaces DeleteNetworkInterface"),
        _allow("iam", "PassRole"),
    ],
}


def make_released_role(lab, command):
    """Create the role for one command on the cluster ``etcd``, and return its name.

    The role for ``stop`` may also run ``start``.
    """
    role = f"may-{command}"
    statements = [_allow("autoscaling", "DescribeAutoScalingGroups"), *_STATEMENTS[command]]
    policy = json.dumps({"Version": "2012-10-17", "Statement": statements})

    lab.make_role(role)
    lab.client("iam").put_role_policy(RoleName=role, PolicyName=command, PolicyDocument=policy)
    return role
