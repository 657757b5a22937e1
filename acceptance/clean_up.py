"""Deletes resources independently, so that one failure does not leave the others behind."""

import os
import shlex
from collections.abc import Callable, Mapping

from acceptance.masking import mask


def clean_up_command(region: str) -> str:
    """Return the command that deletes what a run has left, also from a new shell."""
    command = f"AWS_REGION={region} make acceptance ARGS=--clean-up"
    if profile := _profile():
        command = f"AWS_PROFILE={shlex.quote(profile)} {command}"
    return command


def is_profile_masked() -> bool:
    """Whether the saved files hide a part of the profile. The default name of an SSO profile has the account number."""
    profile = _profile()
    return profile is not None and mask(profile) != profile


def _profile() -> str | None:
    return os.environ.get("AWS_PROFILE") or os.environ.get("AWS_DEFAULT_PROFILE")


class CleanUpError(Exception):
    """Some resources were not deleted. ``problems`` has one sentence for each failure."""

    def __init__(self, problems: list[str]) -> None:
        super().__init__("\n".join(problems))
        self.problems = problems


def delete_each(deletions: Mapping[str, Callable[[], object]]) -> None:
    """Attempt every deletion. Each key describes its resource, for the error message.

    Raises:
        CleanUpError: At least one deletion failed.
    """
    problems = []
    for resource, delete in deletions.items():
        try:
            delete()
        except CleanUpError as error:
            problems += error.problems
        except Exception as error:  # noqa: BLE001 - whatever happens, the others must be deleted
            reason = str(error).rstrip(".")
            problems.append(f"Could not delete {resource}, which may still cost money: {reason}.")

    if problems:
        raise CleanUpError(problems)
