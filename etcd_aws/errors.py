"""The errors that the command prints without a stack trace."""

from collections.abc import Iterator
from contextlib import contextmanager

from botocore.exceptions import ClientError, NoCredentialsError

_DENIED = ("AccessDenied", "UnauthorizedOperation")
_INVALID_CREDENTIALS = ("ExpiredToken", "RequestExpired", "InvalidClientTokenId", "UnrecognizedClient", "AuthFailure")


class CommandError(Exception):
    """The command failed, and the message explains why. Nothing was changed, unless the message says otherwise."""


class NotFoundError(CommandError):
    """A part of the cluster does not exist. Most often the cluster's name or the region is wrong."""


class InconclusiveError(CommandError):
    """The command got no response: a call has failed, or a wait has timed out. That proves nothing about the cluster.

    Attributes:
        is_transient: Whether another attempt may succeed.
    """

    def __init__(self, message: str, *, is_transient: bool = False) -> None:
        super().__init__(message)
        self.is_transient = is_transient


class TentativeError(CommandError):
    """An observation that a late read could explain. It ends a wait only if it lasts."""


class OperationFailedError(CommandError):
    """An operation is known to have failed. Only this error justifies advice on how to undo the operation."""


def is_denied(error: ClientError) -> bool:
    """Whether AWS has refused a call because a permission is missing."""
    return error.response.get("Error", {}).get("Code", "").startswith(_DENIED)


def with_remedy(error: BaseException) -> str:
    """Return the error's message. If its cause is missing credentials or a missing permission, add what to do."""
    cause: BaseException | None = error
    while cause is not None:
        code = cause.response.get("Error", {}).get("Code", "") if isinstance(cause, ClientError) else ""
        if isinstance(cause, NoCredentialsError) or code.startswith(_INVALID_CREDENTIALS):
            return f"{error}\nSign in with `aws login` or `aws sso login`, or choose other credentials with --profile."
        if code.startswith(_DENIED):
            return f"{error}\nCheck --profile. For the permissions of each command, run: etcd-aws explain permissions"
        cause = cause.__cause__
    return str(error)


@contextmanager
def suggesting_snapshot_only(cluster: str, snapshot_name: str) -> Iterator[None]:
    """Add a remedy to any CommandError: restoring only the snapshot, without the changes from continuous backup."""
    try:
        yield
    except CommandError as error:
        remedy = f"To restore the snapshot without later changes: etcd-aws restore {cluster} {snapshot_name}"
        raise CommandError(f"nothing was changed: {error}\n{remedy}") from error
