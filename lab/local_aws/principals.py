"""IAM remembers a role in a resource policy by its ID. The role must exist, and a new one of its name does not match.

https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_elements_principal.html
"""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

import json
from typing import TYPE_CHECKING, Any

from ministack.core.responses import error_response_json, get_account_id
from ministack.services import iam, lambda_svc, secretsmanager
from ministack.services.cloudformation import provisioners

from .new_account import check_before

if TYPE_CHECKING:
    from collections.abc import Callable


def install() -> None:
    """Patch the deletion of roles, AddPermission, and the resources that have a policy."""
    iam._IAM_HANDLERS["DeleteRole"] = _leaving_ids(iam._IAM_HANDLERS["DeleteRole"])
    role = provisioners._RESOURCE_HANDLERS["AWS::IAM::Role"]
    role["delete"] = _leaving_ids(role["delete"])
    lambda_svc._add_permission = _unless_invalid(lambda_svc._add_permission)
    for kind in ("AWS::KMS::Key", "AWS::S3::BucketPolicy", "AWS::SecretsManager::ResourcePolicy"):
        check_before(kind, _refuse_unknown_roles)


def _is_unknown_role(principal: str) -> bool:
    """Whether a principal names a role of the lab's account that does not exist under exactly this ARN."""
    is_own_role = principal.startswith(f"arn:aws:iam::{get_account_id()}:role/")
    return is_own_role and all(role["Arn"] != principal for role in iam._roles.values())


def _refuse_unknown_roles(properties: dict[str, Any]) -> None:
    policy = properties.get("KeyPolicy") or properties.get("PolicyDocument") or properties.get("ResourcePolicy") or {}
    if isinstance(policy, str):
        policy = json.loads(policy)
    for statement in _as_list(policy.get("Statement", [])):
        principal = statement.get("Principal")
        arns = _as_list(principal.get("AWS", [])) if isinstance(principal, dict) else []
        if any(map(_is_unknown_role, arns)):
            raise ValueError("Invalid principal in policy")


def _as_list(value: object) -> list[Any]:
    return value if isinstance(value, list) else [value]


def _leaving_ids(delete: Callable[..., Any]) -> Callable[..., Any]:
    """Have the policies of functions and secrets show a deleted role's ID in place of its ARN."""

    def deleted(*arguments: Any) -> Any:  # noqa: ANN401  # MiniStack's own
        before = list(iam._roles.values())
        answer = delete(*arguments)
        for role in (each for each in before if each["RoleName"] not in iam._roles):
            for function in lambda_svc._functions.values():
                for statement in function["policy"]["Statement"]:
                    if statement["Principal"] == {"AWS": role["Arn"]}:
                        statement["Principal"] = {"AWS": role["RoleId"]}
            for secret, policy in list(secretsmanager._resource_policies.items()):
                secretsmanager._resource_policies[secret] = policy.replace(f'"{role["Arn"]}"', f'"{role["RoleId"]}"')
        return answer

    return deleted


def _unless_invalid(add_permission: Callable[..., Any]) -> Callable[..., Any]:
    """Refuse a role that does not exist, and any addition to a policy that has the ID of a deleted role.

    https://github.com/aws-cloudformation/cloudformation-coverage-roadmap/issues/1189
    """

    def add(name: str, request: dict[str, Any], *arguments: Any, **options: Any) -> Any:  # noqa: ANN401  # MiniStack's own
        statements = lambda_svc._functions[name]["policy"]["Statement"] if name in lambda_svc._functions else ()
        has_deleted_role = any("'AWS': 'AROA" in str(each["Principal"]) for each in statements)
        if has_deleted_role or _is_unknown_role(str(request.get("Principal"))):
            text = "The provided principal was invalid. Please check the principal and try again."
            return error_response_json("InvalidParameterValueException", text, 400)
        return add_permission(name, request, *arguments, **options)

    return add
