"""Tells a crash of ``etcd-aws`` from a refusal. Both exit with 2."""

import re
from typing import Final

# The command can also quote a traceback from the log of a function. Only its own begins in this file.
_OWN_TRACEBACK: Final = re.compile(r'File ".*etcd_aws/__main__\.py", line \d+')


class CommandCrashedError(Exception):
    """``etcd-aws`` has crashed. This is no ``LabError``, because callers expect those, and often try again."""


def raise_if_crashed(output: str) -> None:
    """Check the output of a process that has run ``etcd-aws``. It must include the standard error."""
    if _OWN_TRACEBACK.search(output):
        raise CommandCrashedError(f"etcd-aws has crashed:\n{output}")
