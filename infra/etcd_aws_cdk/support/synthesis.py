"""Runs code when the user's app is complete."""

from collections.abc import Callable

import jsii
from constructs import IConstruct, IValidation


def at_synthesis(construct: IConstruct, action: Callable[[], None]) -> None:
    """Run an action after all aspects, when CDK has turned the references between stacks into imports."""
    construct.node.add_validation(_Action(action))


@jsii.implements(IValidation)
class _Action:
    """A validation that never fails. CDK has no other public hook that runs so late."""

    def __init__(self, action: Callable[[], None]) -> None:
        self._action = action

    def validate(self) -> list[str]:
        self._action()
        return []
