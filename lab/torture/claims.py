"""What the message of a command that has failed claims. Both kinds of torture compare that with what happened."""

import re
from typing import Final

_RESIZE: Final = re.compile(r"somebody has (stopped|started|resized|changed)", re.IGNORECASE)
_RESTORE: Final = re.compile(r"another (request|restore)|somebody ran etcd-aws restore", re.IGNORECASE)
_NO_QUORUM: Final = re.compile(r"no quorum|without a quorum|lost its quorum")
_DENIAL: Final = re.compile(
    r"has not succeeded|restore has failed|nothing was changed|changed nothing|(is|was) not stopped"
    r"|To go back to the data",
    re.IGNORECASE,
)
_DOUBT: Final = re.compile(r"unknown|not known|(does|do) not know|continues|may still be running", re.IGNORECASE)
_SETBACK: Final = re.compile(r"did not form|lost its quorum|accepts no writes|somebody has (stopped|resized)")


def error_message(output: str) -> str:
    """Return the error with which a command's output ends. It is empty if there is none."""
    return output.partition("etcd-aws: ")[2].strip()


def blames_a_resize(output: str) -> bool:
    """Whether the error says that somebody has changed the group's size while the command ran."""
    return bool(_RESIZE.search(error_message(output)))


def blames_a_restore(output: str) -> bool:
    """Whether the error says that another restore has interfered."""
    return bool(_RESTORE.search(error_message(output)))


def blames_a_refresh(output: str) -> bool:
    """Whether the error says that the command must wait for an instance refresh."""
    return "an instance refresh is in progress" in error_message(output)


def denies_quorum(output: str) -> bool:
    """Whether the error, or the headline of ``status``, says that the cluster has no quorum."""
    return "NO QUORUM" in output or bool(_NO_QUORUM.search(error_message(output)))


def denies_success(output: str) -> bool:
    """Whether the error says that the operation has failed or has changed nothing, or advises undoing it."""
    return bool(_DENIAL.search(error_message(output)))


def admits_doubt(output: str) -> bool:
    """Whether the error says that the outcome is unknown or that the operation continues, and gives no verdict."""
    return bool(_DOUBT.search(error_message(output))) and not denies_success(output)


def may_precede_success(output: str) -> bool:
    """Whether the error can be true of a restore that succeeds in the end, while faults strike the cluster."""
    message = error_message(output)
    return not message or admits_doubt(output) or bool(_SETBACK.search(message))
