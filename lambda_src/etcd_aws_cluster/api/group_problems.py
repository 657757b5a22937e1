"""What can be wrong with the Auto Scaling group, and which lifecycle hooks each operation needs.

``core/observation/group_check.py`` finds the problems. The status reports them, so that a command needs no permission
of its own.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from enum import Enum, StrEnum, auto
from typing import NamedTuple

from .group_remedies import resume_command
from .names import LAUNCH_AND_TERMINATE, LAUNCH_HOOK, TERMINATE_HOOK

_NEEDED_PROCESSES = frozenset(
    {*LAUNCH_AND_TERMINATE, "HealthCheck", "ReplaceUnhealthy", "AZRebalance", "InstanceRefresh"}
)
"""The processes that replace failed and outdated instances, and spread them over the zones."""


class ProblemCode(StrEnum):
    """The value of ``group_problems[].code`` in the status."""

    HOOK_MISSING = "hook-missing"
    HOOK_CONTINUES = "hook-continues"
    INSTANCES_NOT_RETAINED = "instances-not-retained"
    PROCESSES_SUSPENDED = "processes-suspended"


class GroupProblem(NamedTuple):
    """One difference between the group and what the cluster needs.

    Attributes:
        code: A ``ProblemCode``, unless the stack is newer than the command.
        repair: The AWS CLI command that repairs it. A deployment of an unchanged template repairs nothing.
        hook: The name of the broken lifecycle hook; None for other problems.
    """

    code: str
    message: str
    repair: str
    hook: str | None = None

    def __str__(self) -> str:
        return f"{self.message}. To repair that: {self.repair}"


class Operation(Enum):
    """What the command, the guard and the controller do that depends on a lifecycle hook."""

    REFRESH = auto()
    NEW_LAUNCH_TEMPLATE = auto()
    """By a deployment, or by the maintenance window."""
    RESTORE_BY_RESIZING = auto()
    REPLACE_SERVING_MEMBER = auto()
    """An unresponsive or corrupt member is replaced without any hook, because it serves nobody."""
    STOP = auto()
    SMALLER_SIZE = auto()
    RESTORE_BY_CONTROLLER = auto()
    """The controller takes the final snapshot before it terminates an instance, so no instance has to wait."""
    START = auto()


_BOTH_HOOKS = frozenset({LAUNCH_HOOK, TERMINATE_HOOK})
NEEDED_HOOKS: Mapping[Operation, frozenset[str]] = {
    Operation.REFRESH: _BOTH_HOOKS,
    Operation.NEW_LAUNCH_TEMPLATE: _BOTH_HOOKS,
    Operation.RESTORE_BY_RESIZING: _BOTH_HOOKS,
    Operation.REPLACE_SERVING_MEMBER: _BOTH_HOOKS,
    Operation.STOP: frozenset({TERMINATE_HOOK}),
    Operation.SMALLER_SIZE: frozenset({TERMINATE_HOOK}),
    Operation.RESTORE_BY_CONTROLLER: frozenset({LAUNCH_HOOK}),
    Operation.START: frozenset({LAUNCH_HOOK}),
}
_RECOVERIES = frozenset(
    {Operation.RESTORE_BY_RESIZING, Operation.RESTORE_BY_CONTROLLER, Operation.START, Operation.REPLACE_SERVING_MEMBER}
)
"""These can end an outage, so a wrong default result does not hold them up. It applies only if a hook times out."""


def broken_hooks(problems: Iterable[GroupProblem]) -> list[GroupProblem]:
    """Return the problems of lifecycle hooks. Only these make a cluster unhealthy, and raise a ticket."""
    return [problem for problem in problems if problem.hook]


def hook_obstacle(problems: Iterable[GroupProblem], operation: Operation) -> str | None:
    """Return the broken hooks that an operation needs, a line for each with its repair; None if there are none."""
    obstacles = [problem for problem in problems if problem.hook in NEEDED_HOOKS[operation]]
    if operation in _RECOVERIES:
        obstacles = [problem for problem in obstacles if problem.code == ProblemCode.HOOK_MISSING]
    return "\n".join(map(str, obstacles)) or None


def check_processes(
    group_name: str, suspended: Collection[str], *, has_working_hours: bool = False
) -> Iterator[GroupProblem]:
    """Yield a problem if scaling processes are suspended that the cluster needs."""
    needed = _NEEDED_PROCESSES | {"ScheduledActions"} if has_working_hours else _NEEDED_PROCESSES
    processes = needed.intersection(suspended)
    if processes:
        repair = resume_command(group_name, processes)
        yield GroupProblem(ProblemCode.PROCESSES_SUSPENDED, "processes of the group are suspended", repair)
