"""Records which role called which action on which resource, and whether it was allowed, for tests of the policies."""

import threading
from typing import Any

_ROLE = ":assumed-role/"


class Recorder:
    """The distinct calls of all roles. Calls of the account's root are left out."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._calls: set[tuple[str, str, str, bool]] = set()

    def note(self, principal_arn: str, action: str, resource_arn: str, *, allowed: bool) -> None:
        """Note a call.

        Args:
            principal_arn: such as ``arn:aws:sts::000000000000:assumed-role/<role>/<session>``.
            action: IAM's name of it, for example ``ssm:PutParameter``.
            resource_arn: what it was made on; ``*`` where the action has no resource.
            allowed: whether the policies allow it.
        """
        _, found, rest = principal_arn.partition(_ROLE)
        if found:
            with self._lock:
                self._calls.add((rest.partition("/")[0], action, resource_arn, allowed))

    def calls(self) -> list[dict[str, Any]]:
        """All of them, as ``role``, ``action``, ``resource``, ``allowed``."""
        with self._lock:
            found = sorted(self._calls)
        return [dict(zip(("role", "action", "resource", "allowed"), each, strict=True)) for each in found]
