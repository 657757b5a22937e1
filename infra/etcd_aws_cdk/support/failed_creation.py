"""Remedies for a first ``cdk deploy`` that fails where the stack's own checks cannot report it."""

from boto3.session import Session
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from etcd_aws_cluster.api.names import NOT_YET_CREATED_STATES

_FAILED_CREATION = {"ROLLBACK_COMPLETE", "ROLLBACK_FAILED"}
_SHORT_TIMEOUTS = Config(connect_timeout=2, read_timeout=5, retries={"total_max_attempts": 1})


def is_first_deployment(session: Session, stack_name: str) -> bool | None:
    """Whether the next deployment creates the stack, perhaps after a failed attempt. None if that is unknown."""
    try:
        cloudformation = session.client("cloudformation", config=_SHORT_TIMEOUTS)
        (stack,) = cloudformation.describe_stacks(StackName=stack_name)["Stacks"]
    except (BotoCoreError, ClientError) as error:
        return True if "does not exist" in str(error) else None
    return stack["StackStatus"] in NOT_YET_CREATED_STATES


def memory_limit_notice(stack_name: str) -> str:
    """Return advice on Lambda's memory limit, for a stack's first deployment.

    The advice is given in advance, because no API returns an account's limit, and Lambda's error does not name the
    setting to change.
    """
    return (
        f"If the first deployment of {stack_name} fails because of MemorySize, as it can in a new account, "
        "set etcd:function_memory_mib to the limit that the error names."
    )


def protected_failed_creation(session: Session, stack_name: str, account: str) -> str | None:
    """Return instructions if termination protection keeps CDK from retrying a stack whose creation has failed.

    The CDK CLI enables termination protection before it creates the resources. After a failure, the next ``cdk deploy``
    deletes the stack without disabling the protection, and CloudFormation refuses that:
    https://docs.aws.amazon.com/AWSCloudFormation/latest/UserGuide/using-cfn-protect-stacks.html
    """
    try:
        cloudformation = session.client("cloudformation", config=_SHORT_TIMEOUTS)
        (stack,) = cloudformation.describe_stacks(StackName=stack_name)["Stacks"]
    except BotoCoreError, ClientError:  # usually there is no such stack
        return None

    # The CDK CLI does not pass its --profile to the app, so these credentials may be for another account.
    if f":{account}:" not in stack["StackId"]:
        return None
    if stack["StackStatus"] not in _FAILED_CREATION or not stack.get("EnableTerminationProtection"):
        return None

    # The CDK CLI appends text to the last line of an error, so the command must not be on that line.
    return (
        f"The first deployment of {stack_name} failed, and its deletion protection keeps CDK from trying again. Run:\n"
        "  aws cloudformation update-termination-protection --no-enable-termination-protection "
        f"--stack-name {stack_name} --region {session.region_name}\n"
        "Then deploy again. The new stack will be protected."
    )
