"""Reads of Parameter Store, Auto Scaling and EC2 that return what was true some seconds ago.

A late read can follow a current one, as when two reads reach different replicas.

- EC2: https://docs.aws.amazon.com/ec2/latest/devguide/eventual-consistency.html
- Parameter Store: a note on AWS::SSM::Parameter's page, and measured in https://github.com/aws/aws-cdk-cli/pull/830
- Auto Scaling: reported by users in https://github.com/aws/aws-sdk-go/issues/2388
"""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

import contextlib
import copy
import time
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from ministack.services import ec2, ssm

from ..autoscaling.operations import OPERATIONS
from .model import MAX_READ_LAG_S, Habit
from .timeline import Timeline

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from ..autoscaling.machine import AutoScaling
    from ..autoscaling.model import Group
    from ..simulator import Simulator
    from .model import Call, Habits

_LATE_SHARE: Final = 0.25
_GROUP_READS: Final = ("DescribeAutoScalingGroups", "DescribeAutoScalingInstances", "DescribeInstanceRefreshes")
_READS: Final = {
    "ssm:GetParameter": "parameters",
    "ssm:GetParameters": "parameters",
    "ec2:DescribeInstances": "instance_states",
    **{f"autoscaling:{operation}": "groups" for operation in _GROUP_READS},
}
"""The reads that can be late, each with the field of ``_State`` that it returns."""


class _State(NamedTuple):
    parameters: dict[str, dict[str, Any]]
    groups: dict[str, Group]
    instance_states: dict[str, dict[str, Any]]


_past: ContextVar[_State | None] = ContextVar("the state that this request sees", default=None)


class LateReads:
    """Remembers the recent states, and shows one of them to some reads."""

    def __init__(self, habits: Habits, simulator: Simulator) -> None:
        self._habits = habits
        self._simulator = simulator
        self._timeline: Timeline[_State] | None = None

    def install(self) -> None:
        """Make the three services respond from the past during a late read."""
        ssm._select_parameter = _past_parameter(ssm._select_parameter)
        for operation in _GROUP_READS:
            OPERATIONS[operation] = _past_groups(OPERATIONS[operation])
        ec2._ACTION_MAP["DescribeInstances"] = _past_instance_ids(ec2._ACTION_MAP["DescribeInstances"])
        ec2._matches_filters = _past_matches(ec2._matches_filters)
        ec2._instance_xml = _past_description(ec2._instance_xml)

    def sample(self) -> None:
        """Record the present state. Call this often."""
        with self._simulator.lock:
            if Habit.LATE_READS not in self._habits:
                self._timeline = None
            elif self._timeline is None:
                self._timeline = Timeline(self._present())
            else:
                self._timeline.note(self._present())

    @contextlib.contextmanager
    def during(self, call: Call) -> Iterator[None]:
        """Let the call inside the ``with`` block be late, if it is a read and the seed says so."""
        token = _past.set(self._past_for(call))
        try:
            yield
        finally:
            _past.reset(token)

    def _past_for(self, call: Call) -> _State | None:
        if Habit.LATE_READS not in self._habits or call.action not in _READS:
            return None
        dice = self._habits.dice(Habit.LATE_READS, call.role, call.action)
        if dice.random() >= _LATE_SHARE:
            return None

        lag_s = dice.uniform(0, MAX_READ_LAG_S)
        with self._simulator.lock:
            if self._timeline is None:
                return None
            past = self._timeline.at(time.monotonic() - lag_s)
            field = _READS[call.action]
            if getattr(past, field) == getattr(self._present(), field):
                return None
        self._habits.note(Habit.LATE_READS, call.role, f"{call.action} is {lag_s:.1f} s late")
        return past

    def _present(self) -> _State:
        return _State(
            parameters=dict(list(ssm._parameters.items())),
            groups=self._simulator.scaling.groups,
            instance_states={instance_id: record["State"] for instance_id, record in list(ec2._instances.items())},
        )


def _past_parameter(select: Callable[[str], Any]) -> Callable[[str], Any]:
    def select_parameter(name: str) -> Any:  # noqa: ANN401  # MiniStack's parameter and error
        past = _past.get()
        # A name with a colon selects a version, which never changes.
        if past is None or ":" in name or name.startswith("/aws/"):
            return select(name)
        if name in past.parameters:
            return past.parameters[name], None
        return None, "ParameterNotFound"

    return select_parameter


def _past_groups(read: Callable[[AutoScaling, Any], Any]) -> Callable[[AutoScaling, Any], Any]:
    def read_groups(scaling: AutoScaling, request: dict[str, Any]) -> Any:  # noqa: ANN401  # the API's response
        if past := _past.get():
            scaling = copy.copy(scaling)
            scaling.groups = past.groups
        return read(scaling, request)

    return read_groups


def _past_instance_ids(describe: Callable[[Any], Any]) -> Callable[[Any], Any]:
    def describe_instances(parameters: dict[str, Any]) -> Any:  # noqa: ANN401  # MiniStack's response
        past = _past.get()
        for instance_id in ec2._parse_member_list(parameters, "InstanceId"):
            if past and instance_id not in past.instance_states:
                return ec2._error("InvalidInstanceID.NotFound", f"The instance ID '{instance_id}' does not exist", 400)
        return describe(parameters)

    return describe_instances


def _past_matches(matches: Callable[[Any, Any], bool]) -> Callable[[Any, Any], bool]:
    def matches_filters(record: dict[str, Any], filters: dict[str, list[str]]) -> bool:
        past = _past.get()
        if past and record["InstanceId"] not in past.instance_states:
            return False
        return matches(_with_past_state(record), filters)

    return matches_filters


def _past_description(describe: Callable[[Any], str]) -> Callable[[Any], str]:
    return lambda record: describe(_with_past_state(record))


def _with_past_state(record: dict[str, Any]) -> dict[str, Any]:
    past = _past.get()
    if past is None:
        return record
    return record | {"State": past.instance_states[record["InstanceId"]]}
