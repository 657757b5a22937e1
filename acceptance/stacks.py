"""Reads CloudFormation stacks."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from botocore.exceptions import ClientError

from etcd_aws.commands.destroy.command import resource_exists

if TYPE_CHECKING:
    from mypy_boto3_cloudformation.type_defs import StackResourceSummaryTypeDef


class StackReader:
    """Reads the stacks of one region."""

    def __init__(self, cloudformation: Any) -> None:  # noqa: ANN401 - boto3's client
        self._cloudformation = cloudformation

    def exists(self, stack: str) -> bool:
        """Whether a stack exists. An error such as a denial is raised, because the stack may still be there."""
        return self.status_if_exists(stack) is not None

    def status_if_exists(self, stack: str) -> str | None:
        """Return the stack's status, or None if there is no such stack."""
        try:
            return self.status(stack)
        except ClientError as error:
            if "does not exist" not in str(error):
                raise
            return None

    def status(self, stack: str) -> str:
        """Return a status such as ``CREATE_COMPLETE``."""
        return str(self._describe(stack)["StackStatus"])

    def progress(self, stack: str) -> str | None:
        """Describe which resources the stack is waiting for. Return None if no operation is in progress."""
        status = self.status_if_exists(stack)
        if not status or not status.endswith("_IN_PROGRESS"):
            return None

        unfinished = [
            f"{resource['LogicalResourceId']} ({resource['ResourceType']})"
            for resource in self._resources(stack)
            if resource["ResourceStatus"].endswith("_IN_PROGRESS")
        ]
        if not unfinished:
            return f"the stack is {status}"
        return f"the stack is {status}, and waits for {', '.join(unfinished)}"

    def has_termination_protection(self, stack: str) -> bool:
        """Whether CloudFormation would refuse to delete the stack."""
        return bool(self._describe(stack).get("EnableTerminationProtection"))

    def outputs(self, stack: str) -> Mapping[str, str]:
        """Return the values of the outputs, by key."""
        outputs = self._describe(stack).get("Outputs", ())
        return {output["OutputKey"]: output["OutputValue"] for output in outputs}

    def existing_resources(self, stack: str) -> list[StackResourceSummaryTypeDef]:
        """Return the summaries of the resources that were created and not deleted."""
        return list(filter(resource_exists, self._resources(stack)))

    def physical_ids(self, stack: str, resource_type: str) -> Mapping[str, str]:
        """Return the physical ids of the existing resources of one type, by logical id."""
        return {
            resource["LogicalResourceId"]: resource["PhysicalResourceId"]
            for resource in self.existing_resources(stack)
            if resource["ResourceType"] == resource_type
        }

    def physical_id(self, stack: str, resource_type: str, logical_id_prefix: str) -> str:
        """Return the physical id of the only resource with this type and prefix."""
        resources = self.physical_ids(stack, resource_type)
        (logical_id,) = (logical_id for logical_id in resources if logical_id.startswith(logical_id_prefix))
        return resources[logical_id]

    def creation_failure(self, stack: str) -> str | None:
        """Return the reason of the earliest failed creation. CloudFormation cancels the others after it."""
        reasons = self._reasons_newest_first(stack, "CREATE_FAILED")
        return reasons[-1] if reasons else None

    def update_failures(self, stack: str) -> list[str]:
        """Return the reasons of all failed updates, newest first, except those that CloudFormation only cancelled."""
        reasons = self._reasons_newest_first(stack, "UPDATE_FAILED")
        return [reason for reason in reasons if "update cancelled" not in reason]

    def _describe(self, stack: str) -> Any:  # noqa: ANN401 - boto3's response
        return self._cloudformation.describe_stacks(StackName=stack)["Stacks"][0]

    def _resources(self, stack: str) -> list[StackResourceSummaryTypeDef]:
        pages = self._cloudformation.get_paginator("list_stack_resources").paginate(StackName=stack)
        return list(pages.search("StackResourceSummaries"))

    def _reasons_newest_first(self, stack: str, resource_status: str) -> list[str]:
        pages = self._cloudformation.get_paginator("describe_stack_events").paginate(StackName=stack)
        return list(pages.search(f"StackEvents[?ResourceStatus == '{resource_status}'].ResourceStatusReason"))
