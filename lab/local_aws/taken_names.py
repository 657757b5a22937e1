"""Refuses to create a resource whose name is taken, as AWS does.

MiniStack's CloudFormation would overwrite the existing resource, and a rollback would then delete it.

https://docs.aws.amazon.com/secretsmanager/latest/apireference/API_CreateSecret.html
https://docs.aws.amazon.com/lambda/latest/api/API_CreateFunction.html
https://docs.aws.amazon.com/AmazonCloudWatchLogs/latest/APIReference/API_CreateLogGroup.html
"""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

from typing import TYPE_CHECKING, Any

from ministack.services import cloudwatch_logs, lambda_svc, secretsmanager
from ministack.services.cloudformation import provisioners

if TYPE_CHECKING:
    from collections.abc import Container


def install() -> None:
    """Put the refusal into MiniStack's CloudFormation."""
    _refuse_taken_names("AWS::SecretsManager::Secret", "Name", secretsmanager._secrets)
    _refuse_taken_names("AWS::Lambda::Function", "FunctionName", lambda_svc._functions)
    _refuse_taken_names("AWS::Logs::LogGroup", "LogGroupName", cloudwatch_logs._log_groups)


def _refuse_taken_names(resource_type: str, name_property: str, taken_names: Container[str]) -> None:
    handlers = provisioners._RESOURCE_HANDLERS[resource_type]
    create_or_overwrite = handlers["create"]

    def create(logical_id: str, props: dict[str, Any], stack_name: str) -> object:
        name = props.get(name_property)
        if name and name in taken_names:
            raise ValueError(f"Resource of type '{resource_type}' with identifier '{name}' already exists.")
        return create_or_overwrite(logical_id, props, stack_name)

    handlers["create"] = create
