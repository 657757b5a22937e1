"""Questions about a CloudFormation stack."""

from typing import Any

from botocore.exceptions import ClientError


def stack_exists(cloudformation: Any, stack: str) -> bool:  # noqa: ANN401 - boto3's client
    """Whether a stack exists. Any other error is raised, because it does not answer the question."""
    try:
        cloudformation.describe_stacks(StackName=stack)
    except ClientError as error:
        if "does not exist" not in str(error):
            raise
        return False
    return True


def creation_failure(cloudformation: Any, stack: str) -> str | None:  # noqa: ANN401 - boto3's client
    """Return why the first resource of a stack could not be created. CloudFormation then cancels the others."""
    pages = cloudformation.get_paginator("describe_stack_events").paginate(StackName=stack)
    reasons = list(pages.search("StackEvents[?ResourceStatus == 'CREATE_FAILED'].ResourceStatusReason"))
    return reasons[-1] if reasons else None  # the newest event comes first
