"""Deletes things independently, so that one failure does not leave the others behind."""

from collections.abc import Callable, Mapping

from acceptance.constants import CLEAN_UP_HINT


class CleanUpError(Exception):
    """Some things were not deleted. ``problems`` has a sentence for each."""

    def __init__(self, problems: list[str]) -> None:
        super().__init__(" ".join([*problems, CLEAN_UP_HINT]))
        self.problems = problems


def delete_each(deletions: Mapping[str, Callable[[], object]]) -> None:
    """Try each deletion. The keys say what is deleted.

    Raises:
        CleanUpError: At least one deletion has failed.
    """
    problems = []
    for subject, delete in deletions.items():
        try:
            delete()
        except CleanUpError as error:
            problems += error.problems
        except Exception as error:  # noqa: BLE001 - whatever happens, the others must be deleted
            problems.append(f"Could not delete {subject}, which may still cost money: {str(error).rstrip('.')}.")
    if problems:
        raise CleanUpError(problems)
