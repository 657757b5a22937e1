"""Compares the Auto Scaling group with what the cluster needs. People and other tools can change it at any time.

A setting that could not be read is not reported as a problem. The hooks' timeouts are not checked, because the
controller sends heartbeats.
"""

import shlex
from collections.abc import Collection, Iterator, Mapping
from datetime import timedelta
from typing import Any

from ...api.group_problems import GroupProblem, ProblemCode, check_processes
from ...api.names import LAUNCH_HOOK, TERMINATE_HOOK
from ..facts.model import Group, LifecycleHook, Result, Transition
from ..facts.policy import Policy

_TRANSITIONS: Mapping[str, Transition] = {LAUNCH_HOOK: Transition.LAUNCHING, TERMINATE_HOOK: Transition.TERMINATING}
_RETENTION_POLICY = '{"RetentionTriggers":{"TerminateHookAbandon":"retain"}}'


def check_group(group: Group, hooks: Collection[LifecycleHook] | None, policy: Policy) -> Iterator[GroupProblem]:
    """Yield the group's problems, in the order in which they can be repaired.

    Args:
        hooks: All lifecycle hooks of the group; None if they are unknown.
    """
    if hooks is not None:
        yield from _check_hook(group, hooks, LAUNCH_HOOK, policy.launch_hook_timeout)
        yield from _check_hook(group, hooks, TERMINATE_HOOK, policy.terminate_hook_timeout)

    # AWS accepts this policy only while a terminate hook has the default result ABANDON.
    if group.retains is False:
        yield GroupProblem(
            ProblemCode.INSTANCES_NOT_RETAINED,
            "the group has no policy to retain instances whose terminate hook times out",
            f"aws autoscaling update-auto-scaling-group --auto-scaling-group-name {group.name} "
            f"--instance-lifecycle-policy {shlex.quote(_RETENTION_POLICY)}",
        )

    yield from check_processes(group.name, group.suspended, has_working_hours=policy.has_working_hours)


def parse_hooks(response: Mapping[str, Any]) -> list[LifecycleHook]:
    """Return the hooks in a response of DescribeLifecycleHooks."""
    return [
        LifecycleHook(hook["LifecycleHookName"], hook["LifecycleTransition"], hook["DefaultResult"])
        for hook in response["LifecycleHooks"]
    ]


def find_hook(hooks: Collection[LifecycleHook], name: str) -> LifecycleHook | None:
    """Return one of the controller's two hooks. With another transition, a hook of that name counts as missing."""
    return next((hook for hook in hooks if hook.name == name and hook.transition == _TRANSITIONS[name]), None)


def _check_hook(
    group: Group, hooks: Collection[LifecycleHook], name: str, timeout: timedelta
) -> Iterator[GroupProblem]:
    # The stack's hooks have no notification target, role or metadata, because their events come through EventBridge.
    repair = (
        f"aws autoscaling put-lifecycle-hook --auto-scaling-group-name {group.name} --lifecycle-hook-name {name} "
        f"--lifecycle-transition {_TRANSITIONS[name]} --default-result {Result.ABANDON} "
        f"--heartbeat-timeout {timeout.total_seconds():.0f}"
    )
    hook = find_hook(hooks, name)
    if hook is None:
        yield GroupProblem(ProblemCode.HOOK_MISSING, f"the lifecycle hook {name} is missing", repair, name)
    elif hook.default_result != Result.ABANDON:
        message = f"the lifecycle hook {name} has the default result {hook.default_result} instead of ABANDON"
        yield GroupProblem(ProblemCode.HOOK_CONTINUES, message, repair, name)
