"""Secrets Manager where MiniStack differs from AWS: versions never change, and a template's Ref is the ARN."""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

import json
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

from ministack.core.responses import error_response_json, json_response
from ministack.services import secretsmanager
from ministack.services.cloudformation import provisioners

if TYPE_CHECKING:
    from collections.abc import Callable

    from .faults import Response

Created = tuple[str, dict[str, Any]]
_SECRET: Final = "AWS::SecretsManager::Secret"  # noqa: S105  # a resource type
_VALUES: Final = ("SecretString", "SecretBinary")
_CURRENT: Final = "AWSCURRENT"


def install() -> None:
    """Put AWS's rules for versions and for CloudFormation's resource into MiniStack."""
    secretsmanager._put_secret_value = _immutable_versions(secretsmanager._put_secret_value)
    provisioners._RESOURCE_HANDLERS[_SECRET] = _resource(provisioners._RESOURCE_HANDLERS[_SECRET])
    provisioners._RESOURCE_HANDLERS["AWS::SecretsManager::ResourcePolicy"] = {
        "create": _put_policy,
        "update": lambda physical_id, _old, new, stack_name: _put_policy(physical_id, new, stack_name),
        "delete": lambda _physical_id, props: secretsmanager._delete_resource_policy({"SecretId": props["SecretId"]}),
    }


def _put_policy(_id: str, props: dict[str, Any], _stack_name: str) -> Created:
    request = {"SecretId": props["SecretId"], "ResourcePolicy": json.dumps(props["ResourcePolicy"])}
    status, _, answer = secretsmanager._put_resource_policy(request)
    if status != HTTPStatus.OK:
        raise ValueError(f"PutResourcePolicy: {answer!r}")
    return f"{props['SecretId']}|policy", {}


def _resource(handlers: dict[str, Any]) -> dict[str, Any]:
    """The resource with its ARN as its id, which is what Ref gives."""

    def create(logical_id: str, props: dict[str, Any], stack_name: str) -> Created:
        _, attributes = handlers["create"](logical_id, props, stack_name)
        return attributes["Arn"], attributes

    def update(physical_id: str, *rest: Any, **named: Any) -> Created:
        _, attributes = handlers["update"](_name(physical_id), *rest, **named)
        return attributes["Arn"], attributes

    def delete(physical_id: str, props: dict[str, Any]) -> None:
        handlers["delete"](_name(physical_id), props)

    return {**handlers, "create": create, "update": update, "delete": delete}


def _name(arn: str) -> str:
    return str(secretsmanager._resolve(arn)[0])


def _immutable_versions(put: Callable[[dict[str, Any]], Response]) -> Callable[[dict[str, Any]], Response]:
    """PutSecretValue: a version's content never changes, and a version stays when its last label goes.

    https://docs.aws.amazon.com/secretsmanager/latest/apireference/API_PutSecretValue.html
    """

    def wrapped(request: dict[str, Any]) -> Response:
        _, secret = secretsmanager._resolve(request.get("SecretId"))
        if secret is None or secret.get("DeletedDate"):
            return put(request)
        before = dict(secret["Versions"])
        known = before.get(request.get("ClientRequestToken"))
        if known is not None:
            return _repeated_put(secret, request, known)
        for version in before.values():
            version["Stages"] = [each for each in version["Stages"] if each not in _labels(request) - {_CURRENT}]
        status, headers, answer = put(request)
        for name, version in before.items():
            secret["Versions"].setdefault(name, version)
        return status, headers, answer

    return wrapped


def _labels(request: dict[str, Any]) -> set[str]:
    return set(request.get("VersionStages") or [_CURRENT])


def _repeated_put(secret: dict[str, Any], request: dict[str, Any], known: dict[str, Any]) -> Response:
    token = request["ClientRequestToken"]
    if any(request.get(name) != known.get(name) for name in _VALUES):
        text = f"You can't modify the value of the version {token}; you can only create new versions."
        refusal: Response = error_response_json("ResourceExistsException", text, 400)
        return refusal
    version = {"ARN": secret["ARN"], "Name": secret["Name"], "VersionId": token, "VersionStages": known["Stages"]}
    answer: Response = json_response(version)
    return answer
