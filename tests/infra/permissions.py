"""Evaluates the IAM policies of a template with an independent simulator.

The simulator is https://github.com/cloud-copilot/iam-simulate. It runs in a Node.js process.
"""

import json
import subprocess
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from tests.support.templates import PSEUDO, of_type, properties_of, text

ACCOUNT = PSEUDO["AWS::AccountId"]
REGION = PSEUDO["AWS::Region"]
_SIMULATOR = Path(__file__).with_name("simulate.mjs")
_ARN_FORMATS = {
    "AWS::IAM::Role": "iam::{account}:role/{name}",
    "AWS::Logs::LogGroup": "logs:{region}:{account}:log-group:{name}:*",
    "AWS::Lambda::Function": "lambda:{region}:{account}:function:{name}",
    "AWS::SecretsManager::Secret": "secretsmanager:{region}:{account}:secret:{name}-AbCdEf",
    "AWS::S3::Bucket": "s3:::{name}",
    "AWS::SQS::Queue": "sqs:{region}:{account}:{name}",
}


class IamCall(NamedTuple):
    """A call to AWS, and whether it should be allowed.

    Attributes:
        caller: The construct whose role calls, the ARN of another role, or the name of an AWS service.
        context: Condition keys.
    """

    caller: str
    action: str
    resource: str
    allowed: bool = True
    context: Mapping[str, str | list[str]] = {}


class Policies:
    """The policies of a template, with examples for the values that only a deployment knows."""

    def __init__(self, template: Mapping[str, Any]) -> None:
        self._template = template

    def arn(self, logical_id: str) -> str:
        """Return the ARN of a resource."""
        resource = self._template["Resources"][logical_id]
        arn_format = _ARN_FORMATS.get(resource["Type"], "other:{region}:{account}:{name}")
        properties = resource["Properties"]
        path = properties.get("Path", "/").removeprefix("/")
        name = path + properties.get("FunctionName", logical_id)
        return "arn:aws:" + arn_format.format(region=REGION, account=ACCOUNT, name=name)

    def arns(self, resource_type: str, prefix: str = "") -> list[str]:
        """Return the ARNs of the resources of a type in a construct."""
        return [self.arn(name) for name in of_type(self._template, resource_type) if name.startswith(prefix)]

    def resolved(self, value: Any) -> Any:  # noqa: PLR0911 - one for each intrinsic function
        """Return a part of the template, such as a policy document, with names and ARNs in place of references."""
        match value:
            case {"Ref": name}:
                return self._ref(name)
            case {"Fn::GetAtt": [logical_id, _]}:
                return self.arn(logical_id)
            case {"Fn::Sub": _}:
                return text(value)
            case {"Fn::Join": [separator, parts]}:
                return separator.join(self.resolved(part) for part in parts)
            case dict():
                return {key: self.resolved(part) for key, part in value.items()}
            case list():
                return [self.resolved(part) for part in value]
        return value

    def mismatches(self, calls: Iterable[IamCall]) -> list[IamCall]:
        """Return the calls for which the simulator's verdict differs from ``allowed``."""
        calls = list(calls)
        simulations = json.dumps([self._simulation(call) for call in calls])
        process = subprocess.run(["node", _SIMULATOR], input=simulations, capture_output=True, text=True, check=True)

        verdicts = json.loads(process.stdout)
        assert set(verdicts) <= {"Allowed", "ImplicitlyDenied", "ExplicitlyDenied"}, verdicts
        return [call for call, verdict in zip(calls, verdicts, strict=True) if (verdict == "Allowed") != call.allowed]

    def _ref(self, name: str) -> str:
        if name in PSEUDO:
            return PSEUDO[name]
        if self._template["Resources"][name]["Type"] == "AWS::SecretsManager::Secret":
            return self.arn(name)
        return name

    def _simulation(self, call: IamCall) -> dict[str, Any]:
        principal = call.caller
        context = {"aws:SecureTransport": "true"}
        identity_policies = []

        is_construct = call.caller.isalnum()
        if is_construct:
            (role,) = (name for name in of_type(self._template, "AWS::IAM::Role") if name.startswith(call.caller))
            principal = f"arn:aws:sts::{ACCOUNT}:assumed-role/{role}/session"
            context["aws:PrincipalArn"] = self.arn(role)
            identity_policies = self._identity_policies(role)

        return {
            "request": {
                "principal": principal,
                "action": call.action,
                "resource": {"resource": call.resource, "accountId": ACCOUNT},
                "contextVariables": {**context, **call.context},
            },
            "identityPolicies": identity_policies,
            "serviceControlPolicies": [],
            "resourceControlPolicies": [],
            "resourcePolicy": self._resource_policy(call.resource),
        }

    def _identity_policies(self, role: str) -> list[dict[str, Any]]:
        return [
            {"name": logical_id, "policy": self.resolved(policy["PolicyDocument"])}
            for logical_id, policy in properties_of(self._template, "AWS::IAM::Policy").items()
            if {"Ref": role} in policy["Roles"]
        ]

    def _resource_policy(self, arn: str) -> dict[str, Any]:
        if ":kms:" in arn:  # a key's default policy, without which IAM policies have no effect
            root = {"AWS": f"arn:aws:iam::{ACCOUNT}:root"}
            return _document([{"Effect": "Allow", "Principal": root, "Action": "kms:*", "Resource": "*"}])

        for policy in self._resources("AWS::SQS::QueuePolicy"):
            if arn in [self.arn(queue["Ref"]) for queue in policy["Queues"]]:
                return self.resolved(policy["PolicyDocument"])
        for policy in self._resources("AWS::S3::BucketPolicy"):
            if arn.partition("/")[0] == self.arn(policy["Bucket"]["Ref"]):
                return self.resolved(policy["PolicyDocument"])
        for policy in self._resources("AWS::SecretsManager::ResourcePolicy"):
            if arn == self.resolved(policy["SecretId"]):
                return self.resolved(policy["ResourcePolicy"])
        return self._function_policy(arn)

    def _function_policy(self, arn: str) -> dict[str, Any]:
        """Return the policy that Lambda builds from a function's permissions. For other resources it is empty."""
        statements = [
            {
                "Effect": "Allow",
                "Action": "lambda:InvokeFunction",
                "Principal": {"AWS": text(permission["Principal"])},
                "Resource": arn,
            }
            for permission in self._resources("AWS::Lambda::Permission")
            if self.resolved(permission["FunctionName"]) == arn
        ]
        return _document(statements)

    def _resources(self, resource_type: str) -> Iterable[dict[str, Any]]:
        return properties_of(self._template, resource_type).values()


def _document(statements: list[dict[str, Any]]) -> dict[str, Any]:
    return {"Version": "2012-10-17", "Statement": statements}
