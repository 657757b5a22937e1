"""Deletes resources independently, so that one failure does not leave the others behind."""

from collections.abc import Callable, Mapping

CLEAN_UP_HINT = "To delete what is left, run: make acceptance ARGS=--clean-up"


class CleanUpError(Exception):
    """Some resources were not deleted. ``problems`` has one sentence for each failure."""

    def __init__(self, problems: list[str]) -> None:
        super().__init__(" ".join([*problems, CLEAN_UP_HINT]))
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
