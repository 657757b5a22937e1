"""What MiniStack lacks to check IAM policies, where the lab enforces them."""

import json
import os
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import parse_qs
from xml.etree import ElementTree as ET

from ministack.core import iam_actions, iam_evaluator
from ministack.core.responses import get_account_id
from ministack.services import iam

from .new_account import LIMITS

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    from .recorder import Recorder

# https://docs.aws.amazon.com/autoscaling/ec2/userguide/autoscaling-service-linked-role.html
_SERVICE_ROLE: Final = "aws-service-role/autoscaling.amazonaws.com/AWSServiceRoleForAutoScaling"
_SSM_OF_MANY: Final = (".GetParameters", ".DeleteParameters")
_ROUTE53: Final = "{https://route53.amazonaws.com/doc/2013-04-01/}"
_others: ContextVar[tuple[str, ...]] = ContextVar("resources beside the first", default=())


def install(group_of: Callable[[str], str], recorder: Recorder) -> None:
    """Treat plain HTTP on loopback as TLS, add resources and conditions that MiniStack lacks, and record each check.

    Otherwise policies that require TLS would deny every call. So would policies that are limited to one group or to
    certain DNS records.

    Args:
        group_of: the name of an instance's Auto Scaling group; empty if it has none.
        recorder: gets each call that was checked.
    """
    iam_actions.extract_resource_arn = _with_resources(iam_actions.extract_resource_arn, group_of)
    iam_actions.request_tag_context = _with_conditions(iam_actions.request_tag_context)
    iam_evaluator._resolve_condition_key = _with_tls(_with_role(iam_evaluator._resolve_condition_key))  # noqa: SLF001
    iam_evaluator._permissions_boundary = _with_guardrail(iam_evaluator._permissions_boundary)  # noqa: SLF001
    iam_evaluator.enforce = _checking_each(_sparing_root(iam_evaluator.enforce), recorder)


def _with_resources(name_resource: Callable[..., str], group_of: Callable[[str], str]) -> Callable[..., str]:
    def resource(  # noqa: PLR0917  # MiniStack's signature
        service: str,
        method: str,
        path: str,
        headers: Mapping[str, str],
        body: bytes,
        query: Mapping[str, Any],
        region: str,
        account: str,
    ) -> str:
        _others.set(())
        if service == "ssm" and headers.get("x-amz-target", "").endswith(_SSM_OF_MANY):
            # AWS checks each of the names.
            names = json.loads(body).get("Names") or [""]
            owners = {name: "" if name.startswith("/aws/service/") else account for name in names}  # public or own
            first, *others = (f"arn:aws:ssm:{region}:{owners[name]}:parameter/{name.lstrip('/')}" for name in names)
            _others.set(tuple(others))
            return first
        if service == "autoscaling" and b"AutoScalingGroupName" not in body:
            # SetInstanceHealth and the like name an instance; AWS checks its group.
            group = group_of(parse_qs(body.decode()).get("InstanceId", [""])[0])
            if group:
                return f"arn:aws:autoscaling:{region}:{account}:autoScalingGroup:*:autoScalingGroupName/{group}"
        if service == "iam" and b"Action=CreateServiceLinkedRole" in body:
            return f"arn:aws:iam::{account}:role/{_SERVICE_ROLE}"
        if service == "iam" and (role := parse_qs(body.decode()).get("RoleName", [""])[0]) in iam._roles:  # noqa: SLF001
            return str(iam._roles[role]["Arn"])  # noqa: SLF001  # with its path
        arn = str(name_resource(service, method, path, headers, body, query, region, account))
        if service == "logs" and headers.get("x-amz-target", "").endswith(".FilterLogEvents"):
            # https://docs.aws.amazon.com/AmazonCloudWatchLogs/latest/APIReference/API_LogGroup.html
            return f"{arn}:log-stream:"  # so a policy must name the log group with :* at its end
        return arn

    return resource


def _with_tls(resolve: Callable[[str, Any], Any]) -> Callable[[str, Any], Any]:
    """Resolve ``aws:SecureTransport`` to true, also for the calls that MiniStack's services make to each other."""

    def resolved(key: str, context: Any) -> Any:  # noqa: ANN401  # MiniStack's
        if key.lower() == "aws:securetransport":
            return "true"
        return resolve(key, context)

    return resolved


def _with_role(resolve: Callable[[str, Any], Any]) -> Callable[[str, Any], Any]:
    """Resolve ``aws:PrincipalArn`` to the ARN of the role, not of the session, as AWS does.

    https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_condition-keys.html#condition-keys-principalarn
    """

    def resolved(key: str, context: Any) -> Any:  # noqa: ANN401  # MiniStack's
        found = resolve(key, context)
        if key.lower() != "aws:principalarn" or ":assumed-role/" not in str(found):
            return found
        return iam._roles[str(found).split("/")[1]]["Arn"]  # noqa: SLF001  # with its path

    return resolved


def _with_guardrail(boundaries_of: Callable[..., list[Any]]) -> Callable[..., list[Any]]:
    """Evaluate the account's guardrail as one more permissions boundary of each role."""

    def boundaries(*principal: Any) -> list[Any]:
        own_boundaries = boundaries_of(*principal)
        if not LIMITS.guardrail:
            return own_boundaries
        guardrail = iam_evaluator.parse_policy_document({"Statement": LIMITS.guardrail})
        return [*own_boundaries, [guardrail]]

    return boundaries


def _with_conditions(context: Callable[..., dict[str, Any]]) -> Callable[..., dict[str, Any]]:
    def conditions(service: str, action: str, body: bytes, query: Mapping[str, Any]) -> dict[str, Any]:
        found = dict(context(service, action, body, query))
        if action == "route53:ChangeResourceRecordSets":
            for values in _changes(body):
                for key, value in values.items():
                    found.setdefault(f"{action}{key}", []).append(value)
        if action == "secretsmanager:GetSecretValue":
            request = json.loads(body)
            keys = ("SecretId", "VersionId", "VersionStage")
            found |= {f"secretsmanager:{key}": request[key] for key in keys if key in request}
        return found

    return conditions


def _changes(body: bytes) -> Iterator[dict[str, str]]:
    """Yield the condition values of each Route 53 change, by the suffix of their condition keys."""
    for change in ET.fromstring(body).iter(f"{_ROUTE53}Change"):  # noqa: S314  # of this lab's own processes
        record = f"{_ROUTE53}ResourceRecordSet/{_ROUTE53}"
        yield {
            "Actions": change.findtext(f"{_ROUTE53}Action", ""),
            "NormalizedRecordNames": change.findtext(f"{record}Name", "").removesuffix(".").lower(),
            "RecordTypes": change.findtext(f"{record}Type", ""),
        }


def _sparing_root(enforce: Callable[..., Any]) -> Callable[..., Any]:
    """Exempt the root user from bucket policies, unlike AWS. The tests inspect and prepare the backups as that user."""

    def check(access_key_id: str, iam_action: str, service: str, *more: Any) -> Any:  # noqa: ANN401  # MiniStack's denial
        denied = enforce(access_key_id, iam_action, service, *more)
        is_root = access_key_id == os.environ["AWS_ACCESS_KEY_ID"]
        if is_root and service == "s3" and not isinstance(denied, iam_evaluator.AuthError):
            return None
        return denied

    return check


def _checking_each(enforce: Callable[..., Any], recorder: Recorder) -> Callable[..., Any]:
    def check(  # noqa: PLR0917  # MiniStack's signature
        access_key_id: str,
        iam_action: str,
        service: str,
        region: str,
        resource_arn: str = "*",
        service_context: dict[str, Any] | None = None,
    ) -> Any:  # noqa: ANN401  # MiniStack's denial
        principal = iam_evaluator.resolve_principal(access_key_id or "", get_account_id())
        for resource in (resource_arn, *_others.get()):
            denied = enforce(access_key_id, iam_action, service, region, resource, service_context)
            if not isinstance(denied, iam_evaluator.AuthError):  # a wrong signature says nothing about the policies
                recorder.note(getattr(principal, "arn", ""), iam_action, resource, allowed=denied is None)
            if denied:
                return denied
        return None

    return check
