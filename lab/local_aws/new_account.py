"""The limits of a new account, which MiniStack does not have. ``LIMITS`` has those that differ between accounts."""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

import functools
import json
import re
import threading
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, NoReturn, cast

import botocore.session
from ministack import app
from ministack.core import iam_actions, iam_evaluator, router
from ministack.core.responses import error_response_json, get_account_id, get_region, json_response
from ministack.services import ec2, kms, lambda_svc, s3, ssm
from ministack.services.cloudformation import engine, provisioners

from .autoscaling.ports import ApiError, TerminatedAtLaunchError

if TYPE_CHECKING:
    from collections.abc import Callable

    from botocore.model import StringShape

_RESERVED: Final = "ReservedConcurrentExecutions"
_KEY: Final = "KmsKeyId"
_AWS_KEY: Final = "alias/aws/ebs"
_ELASTIC_IP_ADDRESSES: Final = 5
_VPCS: Final = 5
_REDUCED_CONCURRENCY: Final = 10
_FREE_TYPES: Final = frozenset({"t3.micro", "t3.small", "t4g.micro", "t4g.small", "c7i-flex.large", "m7i-flex.large"})
"""https://docs.aws.amazon.com/AWSEC2/latest/UserGuide/ec2-free-tier-usage.html"""
_SCALING_ROLE: Final = "role/aws-service-role/autoscaling.amazonaws.com/AWSServiceRoleForAutoScaling"


@dataclass
class Limits:
    """What the account allows. The defaults are those of an account that has been in use for some time.

    Attributes:
        missing_types: The availability zones that do not offer an instance type, by that type.
        ebs_key: The default key for EBS.
        github: The address of a server that stands in for github.com. Without one, nothing downloads etcd.
        function_sdk: A folder with the boto3 of Lambda's runtime, for processes that start later. Default: MiniStack's.
        guardrail: Statements that limit every role, as a service control policy or a permissions boundary does.
        refused_launches: Why EC2 has refused launches, each reason once.
    """

    function_memory_mib: int = 3008
    vcpus: int = 64
    free_plan: bool = False
    missing_types: dict[str, list[str]] = field(default_factory=dict)
    ebs_key: str = _AWS_KEY
    github: str = ""
    function_sdk: str = ""
    guardrail: list[dict[str, Any]] = field(default_factory=list)
    refused_launches: list[str] = field(default_factory=list)

    @property
    def has_reduced_concurrency(self) -> bool:
        """Whether Lambda allows few concurrent invocations. New accounts get less of both concurrency and memory.

        https://docs.aws.amazon.com/lambda/latest/dg/gettingstarted-limits.html
        """
        return self.function_memory_mib < Limits.function_memory_mib


LIMITS: Final = Limits()


def install() -> None:
    """Put the checks into MiniStack."""
    for kind, check in (
        ("AWS::Lambda::Function", _concurrency),
        ("AWS::Lambda::Function", _memory),
        ("AWS::SecretsManager::Secret", _key_of_secret),
    ):
        check_before(kind, check)
    bucket = provisioners._RESOURCE_HANDLERS["AWS::S3::Bucket"]
    bucket["delete"] = _only_if_empty(bucket["delete"])
    engine._resolve_refs = _with_two_zones(engine._resolve_refs)
    ec2._ACTION_MAP["DescribeInstanceTypes"] = _with_facts(ec2._ACTION_MAP["DescribeInstanceTypes"])
    router.SERVICE_PATTERNS["servicequotas"] = {"target_prefixes": ["ServiceQuotasV20190624.GetServiceQuota"]}
    iam_actions.SERVICE_TO_IAM_NAMESPACE["servicequotas"] = "servicequotas"
    app.SERVICE_HANDLERS["servicequotas"] = _quota
    router.SERVICE_PATTERNS["freetier"] = {"target_prefixes": ["AWSFreeTierService.GetAccountPlanState"]}
    iam_actions.SERVICE_TO_IAM_NAMESPACE["freetier"] = "freetier"
    app.SERVICE_HANDLERS["freetier"] = _plan
    ec2._ACTION_MAP["DescribeInstanceTypeOfferings"] = _offerings
    ec2._ACTION_MAP["GetEbsDefaultKmsKeyId"] = lambda _: ec2._xml(
        200, "GetEbsDefaultKmsKeyIdResponse", f"<kmsKeyId>{LIMITS.ebs_key}</kmsKeyId>"
    )
    lambda_svc._update_config = _with_memory_limit(lambda_svc._update_config)
    lambda_svc._get_account_settings = _with_reduced_concurrency(lambda_svc._get_account_settings)
    lambda_svc._acquire_execution_slot = _with_throttling(lambda_svc._acquire_execution_slot)
    kms._describe_key = _with_aws_keys(kms._describe_key)
    ssm._put_parameter = _without_downgrade(ssm._put_parameter)


def check_before(kind: str, check: Callable[[dict[str, Any]], None]) -> None:
    """Call a function with the properties of each resource of this type, before it is created or updated."""
    handlers = provisioners._RESOURCE_HANDLERS[kind]
    provisioners._RESOURCE_HANDLERS[kind] = {
        **handlers,
        "create": _checked(handlers["create"], check, 1),
        "update": _checked(handlers["update"], check, 2),
    }


def check_launch(template: dict[str, Any], zone: str) -> None:
    """Refuse a launch that the account does not allow.

    https://docs.aws.amazon.com/autoscaling/ec2/userguide/ts-as-instancelaunchfailure.html

    Raises:
        ApiError: EC2 refuses it.
        TerminatedAtLaunchError: The volume's key is unusable.
    """
    kind = template.get("InstanceType", "t3.small")
    running = [each["InstanceType"] for each in ec2._instances.values() if each["State"]["Name"] != "terminated"]
    volumes = [each.get("Ebs", {}) for each in template.get("BlockDeviceMappings") or ()]
    uses_default_key = any(each.get("Encrypted") and not each.get(_KEY) for each in volumes)
    for code, is_refused in {
        "InvalidParameterValue": kind not in _instance_types(),
        "Unsupported": zone in LIMITS.missing_types.get(kind, ()),
        "InvalidParameterCombination": LIMITS.free_plan and kind not in _FREE_TYPES,
        "VcpuLimitExceeded": sum(map(_vcpus, [*running, kind])) > LIMITS.vcpus,
    }.items():
        if is_refused:
            _refuse_launch(ApiError(code, f"The account cannot launch {kind} in {zone}"))

    if uses_default_key and not _may_use_default_key():
        message = "The KMS key provided is in an incorrect state"
        _refuse_launch(TerminatedAtLaunchError("Client.InvalidKMSKey.InvalidState", message))


def _refuse_launch(error: ApiError) -> NoReturn:
    if error.code not in LIMITS.refused_launches:
        LIMITS.refused_launches.append(error.code)
    raise error


def _may_use_default_key() -> bool:
    """Whether the key's policy names Auto Scaling's role. A statement for the whole account is not enough.

    https://docs.aws.amazon.com/autoscaling/ec2/userguide/key-policy-requirements-EBS-encryption.html
    """
    if LIMITS.ebs_key == _AWS_KEY:
        return True
    key, account = kms._resolve_key(LIMITS.ebs_key), get_account_id()
    role = iam_evaluator.EvalContext(
        principal_arn=f"arn:aws:iam::{account}:{_SCALING_ROLE}",
        principal_type="AssumedRole",
        principal_account=account,
        action="kms:CreateGrant",
        resource_arn=key["Arn"],
        region=get_region(),
    )
    return bool(iam_evaluator.evaluate_resource_policy(key["Policy"], role, named_only=True).decision == "Allow")


def _offerings(parameters: dict[str, Any]) -> object:
    """Answer DescribeInstanceTypeOfferings for the availability zones of some types."""
    items = (
        f"<item><instanceType>{kind}</instanceType><location>{zone}</location></item>"
        for kind in ec2._parse_filters(parameters).get("instance-type", ())
        for zone in (f"{get_region()}{letter}" for letter in "abcdef")
        if kind in _instance_types() and zone not in LIMITS.missing_types.get(kind, ())
    )
    offerings = f"<instanceTypeOfferingSet>{''.join(items)}</instanceTypeOfferingSet>"
    return ec2._xml(200, "DescribeInstanceTypeOfferingsResponse", offerings)


async def _plan(*_: object) -> object:
    plan = "FREE" if LIMITS.free_plan else "PAID"
    return json_response({"accountId": get_account_id(), "accountPlanType": plan, "accountPlanStatus": "ACTIVE"})


def _memory(properties: dict[str, Any]) -> None:
    """Refuse more memory than the account allows, in the words that users of new accounts have reported."""
    if int(properties.get("MemorySize", 128)) > LIMITS.function_memory_mib:
        raise ValueError(
            "'MemorySize' value failed to satisfy constraint: Member must have value less than or equal to "
            f"{LIMITS.function_memory_mib}"
        )


def _with_memory_limit(update: Callable[..., Any]) -> Callable[..., Any]:
    def limited(name: str, request: dict[str, Any]) -> object:
        try:
            _memory(request)
        except ValueError as error:
            return error_response_json("ValidationException", str(error), 400)
        return update(name, request)

    return limited


def _with_reduced_concurrency(get_settings: Callable[[], Any]) -> Callable[[], Any]:
    """Report the account's reduced concurrency."""

    def get_reduced_settings() -> object:
        if not LIMITS.has_reduced_concurrency:
            return get_settings()
        limit = {"ConcurrentExecutions": _REDUCED_CONCURRENCY, "UnreservedConcurrentExecutions": _REDUCED_CONCURRENCY}
        return json_response({"AccountLimit": limit})

    return get_reduced_settings


def _with_throttling(acquire_slot: Callable[..., Any]) -> Callable[..., Any]:
    """Throttle an invocation if all functions together have reached the account's reduced concurrency."""
    lock = threading.Lock()

    def acquire_limited_slot(function: dict[str, Any], config: dict[str, Any]) -> object:
        with lock:
            running, _ = lambda_svc.executions_in_flight()
            if LIMITS.has_reduced_concurrency and running >= _REDUCED_CONCURRENCY:
                return None, "account"
            return acquire_slot(function, config)

    return acquire_limited_slot


def _with_aws_keys(describe_key: Callable[[dict[str, Any]], Any]) -> Callable[[dict[str, Any]], Any]:
    """Create AWS's own key for EBS when its alias is first described, as the documentation of DescribeKey says."""

    def describe_or_create(request: dict[str, Any]) -> object:
        if request.get("KeyId") == _AWS_KEY and kms._resolve_key(_AWS_KEY) is None:
            _status, _headers, body = kms._create_key({})
            kms._create_alias({"AliasName": _AWS_KEY, "TargetKeyId": json.loads(body)["KeyMetadata"]["KeyId"]})
        return describe_key(request)

    return describe_or_create


def _without_downgrade(put: Callable[..., Any]) -> Callable[..., Any]:
    """Refuse to make an advanced parameter a standard one, in the words that users have reported."""

    def checked(request: dict[str, Any], *more: Any, **options: Any) -> object:
        _, parameter = ssm._lookup_parameter(request.get("Name"))
        was_advanced = parameter is not None and parameter["Tier"] == "Advanced"
        if was_advanced and request.get("Overwrite") and request.get("Tier") == "Standard":
            return error_response_json("ValidationException", "This parameter uses the advanced-parameter tier.", 400)
        return put(request, *more, **options)

    return checked


def _checked(handler: Callable[..., Any], check: Callable[[dict[str, Any]], None], position: int) -> Callable[..., Any]:
    """Wrap a handler, so that it first checks the resource's properties: its argument at that position."""

    def checked(*arguments: Any) -> Any:  # noqa: ANN401  # MiniStack's own
        check(arguments[position])
        return handler(*arguments)

    return checked


def _only_if_empty(delete: Callable[..., Any]) -> Callable[..., Any]:
    """Refuse to delete a bucket that has objects, as CloudFormation does.

    https://docs.aws.amazon.com/AWSCloudFormation/latest/TemplateReference/aws-resource-s3-bucket.html
    """

    def deleted(name: str, *more: Any) -> Any:  # noqa: ANN401  # MiniStack's own
        if s3._buckets.get(name, {}).get("objects"):
            raise ValueError("The bucket you tried to delete is not empty")
        return delete(name, *more)

    return deleted


def _concurrency(properties: dict[str, Any]) -> None:
    """Refuse reserved concurrency: a new account may have 10 concurrent runs, and 10 have to stay unreserved.

    https://docs.aws.amazon.com/lambda/latest/dg/gettingstarted-limits.html
    """
    if int(properties.get(_RESERVED, 0)) > 0:
        raise ValueError(
            f"Specified {_RESERVED} for function decreases account's UnreservedConcurrentExecution below its minimum "
            "value of [10]."
        )


async def _quota(_method: str, _path: str, _headers: object, body: bytes, *_: object) -> object:
    """Answer GetServiceQuota: https://docs.aws.amazon.com/servicequotas/2019-06-24/apireference/API_GetServiceQuota.html."""
    request = json.loads(body)
    code = request["QuotaCode"]
    value = {"L-1216C47A": LIMITS.vcpus, "L-0263D0A3": _ELASTIC_IP_ADDRESSES, "L-F678F1CE": _VPCS}[code]
    return json_response({"Quota": {"ServiceCode": request["ServiceCode"], "QuotaCode": code, "Value": float(value)}})


@functools.cache
def _instance_types() -> frozenset[str]:
    """Return the instance types in botocore's model of EC2."""
    model = botocore.session.get_session().get_service_model("ec2")
    return frozenset(cast("StringShape", model.shape_for("InstanceType")).enum)


def _vcpus(instance_type: str) -> int:
    """Return the vCPUs that this size has in the families c, m, r and t."""
    times, xlarge, _ = instance_type.partition(".")[2].partition("xlarge")
    return 4 * int(times or 1) if xlarge else 1 if re.fullmatch(r"[cmr].*\.medium", instance_type) else 2


def _with_facts(describe: Callable[..., Any]) -> Callable[..., Any]:
    """Correct what MiniStack says about an instance type: its vCPUs, its processor, and whether it is free."""

    def correct(found: re.Match[str]) -> str:
        kind, text = found[1], found[0]
        text = re.sub(r"(?<=<defaultVCpus>)\d+", str(_vcpus(kind)), text)
        text = re.sub(r"(?<=<freeTierEligible>)\w+", str(kind in _FREE_TYPES).lower(), text)
        return text.replace("x86_64", "arm64") if re.match(r"[a-z]+\d+g", kind) else text

    def described(parameters: dict[str, Any]) -> object:
        unknown = [kind for kind in ec2._parse_member_list(parameters, "InstanceType") if kind not in _instance_types()]
        if unknown:
            text = f"The following supplied instance types do not exist: [{', '.join(unknown)}]"
            return ec2._error("InvalidInstanceType", text, 400)
        status, headers, body = describe(parameters)
        text = re.sub(r"(?s)<instanceType>([^<]+)<.*?</defaultVCpus>", correct, body.decode())
        return status, headers, text.encode()

    return described


def _key_of_secret(properties: dict[str, Any]) -> None:
    """Refuse a KMS key whose policy does not let the deployer use it, whatever IAM allows an administrator.

    https://docs.aws.amazon.com/secretsmanager/latest/userguide/security-encryption.html
    """
    key = kms._resolve_key(properties[_KEY]) if properties.get(_KEY) else None
    if key is None:
        return
    account, region = get_account_id(), get_region()
    for action in ("kms:GenerateDataKey", "kms:Decrypt"):
        deployer = iam_evaluator.EvalContext(
            principal_arn=f"arn:aws:sts::{account}:assumed-role/cdk-hnb659fds-cfn-exec-role/AWSCloudFormation",
            principal_type="AssumedRole",
            principal_account=account,
            action=action,
            resource_arn=key["Arn"],
            region=region,
            service_context={
                "kms:viaservice": f"secretsmanager.{region}.amazonaws.com",
                "kms:calleraccount": account,
            },
        )
        if iam_evaluator.evaluate_resource_policy(key["Policy"], deployer).decision != "Allow":
            raise ValueError(f"Access to KMS is not allowed: {action}")


def _with_two_zones(resolve: Callable[..., Any]) -> Callable[..., Any]:
    """Let Fn::GetAZs leave out a zone whose default subnet was deleted.

    https://docs.aws.amazon.com/AWSCloudFormation/latest/TemplateReference/intrinsic-function-reference-getavailabilityzones.html
    """

    def resolved(value: Any, *rest: Any) -> Any:  # noqa: ANN401  # MiniStack's own
        found = resolve(value, *rest)
        return found[:2] if isinstance(value, dict) and "Fn::GetAZs" in value else found

    return resolved
