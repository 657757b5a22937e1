"""Turns botocore's errors into AwsError."""

from collections.abc import Iterator
from contextlib import contextmanager

from botocore.exceptions import BotoCoreError, ClientError
from botocore.parsers import ResponseParserError

from ..core.errors import AwsError


@contextmanager
def aws_call(operation: str, subject: str) -> Iterator[None]:
    """Convert every botocore error into an AwsError that names the failed call and the cause.

    Args:
        operation: The name of the AWS operation, such as ``PutParameter``.
        subject: What the call is about, such as the instance or the parameter.
    """
    try:
        yield
    except ClientError as error:
        details = error.response["Error"]
        message = f"{operation} for {subject} failed: {details['Code']}: {details['Message']}"
        raise AwsError(message, is_denied=details["Code"] == "AccessDeniedException") from error
    except (BotoCoreError, ResponseParserError) as error:
        raise AwsError(f"{operation} for {subject} failed: {type(error).__name__}: {error}") from error


@contextmanager
def expect(code: str, text: str = "") -> Iterator[None]:
    """Suppress the AWS error that has this code.

    Args:
        text: Suppress the error only if its message contains this text. AWS uses some codes for many errors.
    """
    try:
        yield
    except ClientError as error:
        details = error.response["Error"]
        if details["Code"] != code or text not in details["Message"]:
            raise
