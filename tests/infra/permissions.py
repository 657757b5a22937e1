"""What the roles of a template may do, decided by an IAM evaluator that is not ours.

It is https://github.com/cloud-copilot/iam-simulate, a development tool that runs as a process of its own.
"""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from tests.support.templates import PSEUDO, of_type, text

ACCOUNT, REGION = PSEUDO["AWS::AccountId"], PSEUDO["AWS::Region"]
_ARNS = {
    "AWS::IAM::Role": "iam::{account}:role/{name}",
    "AWS::Logs::LogGroup": "logs:{region}:{account}:log-group:{name}:*",
    "AWS::Lambda::Function": "lambda:{region}:{account}:function:{name}",
    "AWS::SecretsManager::Secret": "secretsmanager:{region}:{account}:secret:{name}-AbCdEf",
    "AWS::S3::Bucket": "s3:::{name}",
    "AWS::SQS::Queue": "sqs:{region}:{account}:{name}",
}


class Call(NamedTuple):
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
    """The policies of a template, with made-up values for what only a deployment knows."""

    def __init__(self, template: Mapping[str, Any]) -> None:
        self._template = template

    def arn(self, logical_id: str) -> str:
        """Return the ARN of a resource."""
        resource = self._template["Resources"][logical_id]
        form = _ARNS.get(resource["Type"], "other:{region}:{account}:{name}")
        properties = resource["Properties"]
        path = properties.get("Path", "/")[1:]
        name = path + properties.get("FunctionName", logical_id)
        return "arn:aws:" + form.format(region=REGION, account=ACCOUNT, name=name)

    def arns(self, resource_type: str, prefix: str = "") -> list[str]:
        """Return the ARNs of the resources of a type in a construct."""
        return [self.arn(name) for name in of_type(self._template, resource_type) if name.startswith(prefix)]

    def resolved(self, document: Mapping[str, Any]) -> Any:
        """Return a policy document of the template with ARNs in place of references."""
        return self._read(document)

    def wrong(self, calls: Iterable[Call]) -> list[Call]:
        """Return the calls that are allowed and should not be, or the other way round."""
        calls = list(calls)
        script = Path(__file__).with_name("simulate.mjs")
        simulations = json.dumps([self._simulation(call) for call in calls])
        done = subprocess.run(["node", script], input=simulations, capture_output=True, text=True, check=True)
        verdicts = json.loads(done.stdout)
        assert set(verdicts) <= {"Allowed", "ImplicitlyDenied", "ExplicitlyDenied"}, verdicts
        return [call for call, verdict in zip(calls, verdicts, strict=True) if (verdict == "Allowed") != call.allowed]

    def _simulation(self, call: Call) -> dict[str, Any]:
        principal, identity, context = call.caller, [], {}
        if call.caller.isalnum():
            (role,) = (name for name in of_type(self._template, "AWS::IAM::Role") if name.startswith(call.caller))
            principal = f"arn:aws:sts::{ACCOUNT}:assumed-role/{role}/session"
            context = {"aws:PrincipalArn": self.arn(role)}
            identity = [
                self._read(policy["Properties"]["PolicyDocument"])
                for policy in of_type(self._template, "AWS::IAM::Policy").values()
                if {"Ref": role} in policy["Properties"]["Roles"]
            ]
        return {
            "request": {
                "principal": principal,
                "action": call.action,
                "resource": {"resource": call.resource, "accountId": ACCOUNT},
                "contextVariables": {"aws:SecureTransport": "true", **context, **call.context},
            },
            "identityPolicies": [{"name": f"{number}", "policy": policy} for number, policy in enumerate(identity)],
            "serviceControlPolicies": [],
            "resourceControlPolicies": [],
            "resourcePolicy": self._resource_policy(call.resource),
        }

    def _resource_policy(self, arn: str) -> Any:
        if ":kms:" in arn:  # the default policy of a key, without which IAM policies have no effect
            root = {"Effect": "Allow", "Principal": {"AWS": f"arn:aws:iam::{ACCOUNT}:root"}, "Action": "kms:*"}
            return {"Version": "2012-10-17", "Statement": [root | {"Resource": "*"}]}
        for body in of_type(self._template, "AWS::SQS::QueuePolicy").values():
            if arn in [self.arn(queue["Ref"]) for queue in body["Properties"]["Queues"]]:
                return self._read(body["Properties"]["PolicyDocument"])
        for body in of_type(self._template, "AWS::S3::BucketPolicy").values():
            if arn.partition("/")[0] == self.arn(body["Properties"]["Bucket"]["Ref"]):
                return self._read(body["Properties"]["PolicyDocument"])
        for body in of_type(self._template, "AWS::SecretsManager::ResourcePolicy").values():
            if arn == self._read(body["Properties"]["SecretId"]):
                return self._read(body["Properties"]["ResourcePolicy"])
        statements = [
            {"Effect": "Allow", "Action": "lambda:InvokeFunction", "Principal": {"AWS": text(each["Principal"])}}
            for each in (body["Properties"] for body in of_type(self._template, "AWS::Lambda::Permission").values())
            if self._read(each["FunctionName"]) == arn
        ]
        return {"Version": "2012-10-17", "Statement": [{**each, "Resource": arn} for each in statements]}

    def _read(self, value: Any) -> Any:  # noqa: PLR0911 - a template holds anything
        if not isinstance(value, dict):
            return [self._read(each) for each in value] if isinstance(value, list) else value
        match next(iter(value.items()), None):
            case ("Ref", str(name)) if name in PSEUDO:
                return PSEUDO[name]
            case "Ref", "AWS::StackId":
                return f"arn:aws:cloudformation:{REGION}:{ACCOUNT}:stack/Cluster/0f1e2d3c"
            case "Ref", str(name):
                is_arn = self._template["Resources"][name]["Type"] == "AWS::SecretsManager::Secret"
                return self.arn(name) if is_arn else name
            case "Fn::GetAtt", [str(name), _]:
                return self.arn(name)
            case "Fn::Sub", _:
                return text(value)
            case "Fn::Join", [by, parts]:
                return by.join(self._read(part) for part in parts)
        return {key: self._read(each) for key, each in value.items()}
