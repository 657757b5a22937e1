"""The lifecycle states of a simulated instance, compared with AWS's documentation."""

import contextlib
from collections.abc import Mapping
from typing import Any, NamedTuple

import pytest

from lab.local_aws.autoscaling.ports import ApiError
from lab.local_aws.habits.model import Habit, Habits
from lab.local_aws.habits.slow_instances import MAX_DELAY_S, SlowInstances
from tests.lab.simulated import LAUNCH_HOOK, RETAIN, TERMINATE_HOOK, SimulatedGroup

HOOKS = (LAUNCH_HOOK, TERMINATE_HOOK)
GUIDE = "https://docs.aws.amazon.com/autoscaling/ec2/userguide/"
LAUNCHED = "Pending, Pending:Wait, Pending:Proceed, InService"
TERMINATED = "Terminating, Terminating:Wait, Terminating:Proceed, Terminated"
RETAINED = "Terminating, Terminating:Wait, Terminating:Proceed, Terminating:Retained"
NEW_ROOT_VOLUME = "ReplacingRootVolume, ReplacingRootVolume:Wait, ReplacingRootVolume:Proceed, RootVolumeReplaced"
KEEP_CAPACITY: dict[str, object] = {"ShouldDecrementDesiredCapacity": False}


class Case(NamedTuple):
    """What happens to the one instance of a group with both hooks (timeout: 60 s), and the states it goes through.

    Attributes:
        page: of AWS's user guide.
        steps: ``CONTINUE`` and ``ABANDON`` complete its lifecycle action; ``N s`` lets time pass, ``N s, beating`` does
            so with a heartbeat every 20 s; the others are in ``CALLS``.
        states: the lifecycle states that it must go through.
        ec2: its state in EC2 in the end.
        others: states of the group's other instances in the end.
        settings: of the group.
    """

    page: str
    steps: str
    states: str
    ec2: str = "running"
    others: str = ""
    settings: Mapping[str, object] = {}


CALLS: dict[str, tuple[str, dict[str, object]]] = {
    "terminate": ("TerminateInstanceInAutoScalingGroup", KEEP_CAPACITY),
    "terminate, one fewer": ("TerminateInstanceInAutoScalingGroup", {"ShouldDecrementDesiredCapacity": True}),
    "unhealthy": ("SetInstanceHealth", {"HealthStatus": "Unhealthy"}),
    "standby": ("EnterStandby", KEEP_CAPACITY),
    "standby, one fewer": ("EnterStandby", {"ShouldDecrementDesiredCapacity": True}),
    "back from standby": ("ExitStandby", {}),
    "detach": ("DetachInstances", KEEP_CAPACITY),
    "detach, one fewer": ("DetachInstances", {"ShouldDecrementDesiredCapacity": True}),
    "new root volume": ("StartInstanceRefresh", {"Strategy": "ReplaceRootVolume"}),
}
NO_HOOKS: dict[str, object] = {"LifecycleHookSpecificationList": []}
RETAINS = {"InstanceLifecyclePolicy": RETAIN}
SHORT = {"LifecycleHookSpecificationList": [hook | {"HeartbeatTimeout": 30} for hook in HOOKS]}
CONTINUES = {"LifecycleHookSpecificationList": [hook | {"DefaultResult": "CONTINUE"} for hook in HOOKS]}
TWO_HOOKS = {"LifecycleHookSpecificationList": [*HOOKS, LAUNCH_HOOK | {"LifecycleHookName": "other"}]}

CASES = {
    # launching
    "no hook holds it": Case("ec2-auto-scaling-lifecycle", "", "Pending, InService", settings=NO_HOOKS),
    "the launch hook holds it": Case("lifecycle-hooks-overview", "30 s", "Pending, Pending:Wait"),
    "its launch is continued": Case("lifecycle-hooks-overview", "CONTINUE", LAUNCHED),
    "its launch is abandoned": Case(
        "lifecycle-hooks", "ABANDON; CONTINUE", f"Pending, Pending:Wait, {TERMINATED}", "terminated", "Pending:Wait"
    ),
    "its launch takes too long": Case(
        "lifecycle-hooks", "61 s", "Pending, Pending:Wait, Terminating, Terminating:Wait", others="Pending:Wait"
    ),
    "its launch takes too long, and goes on by default": Case("lifecycle-hooks", "61 s", LAUNCHED, settings=CONTINUES),
    "a heartbeat begins the timeout again": Case("lifecycle-hooks", "300 s, beating", "Pending, Pending:Wait"),
    "heartbeats hold it for a hundred timeouts": Case(
        "lifecycle-hooks", "2980 s, beating", "Pending, Pending:Wait", settings=SHORT
    ),
    "heartbeats do not hold it for longer": Case(
        "lifecycle-hooks",
        "3020 s, beating",
        "Pending, Pending:Wait, Terminating, Terminating:Wait",
        others="Pending:Wait",
        settings=SHORT,
    ),
    "two hooks have to continue": Case("lifecycle-hooks", "CONTINUE; 1 s", "Pending, Pending:Wait", settings=TWO_HOOKS),
    # terminating
    "its termination is continued": Case(
        "lifecycle-hooks-overview",
        "CONTINUE; terminate; CONTINUE",
        f"{LAUNCHED}, {TERMINATED}",
        "terminated",
        "Pending:Wait",
    ),
    "EC2 runs it while the termination hook holds it": Case(
        "lifecycle-hooks-overview",
        "CONTINUE; terminate, one fewer; 30 s",
        f"{LAUNCHED}, Terminating, Terminating:Wait",
    ),
    "its termination is abandoned": Case(
        "lifecycle-hooks", "CONTINUE; terminate, one fewer; ABANDON", f"{LAUNCHED}, {TERMINATED}", "terminated"
    ),
    "its termination takes too long": Case(
        "lifecycle-hooks", "CONTINUE; terminate, one fewer; 63 s", f"{LAUNCHED}, {TERMINATED}", "terminated"
    ),
    "it is unhealthy": Case(
        "ec2-auto-scaling-health-checks",
        "CONTINUE; unhealthy; 2 s",
        f"{LAUNCHED}, Terminating, Terminating:Wait",
        others="Pending:Wait",
    ),
    # retained
    "its termination is abandoned, and the group retains": Case(
        "configure-instance-retention",
        "CONTINUE; terminate; ABANDON",
        f"{LAUNCHED}, {RETAINED}",
        others="Pending:Wait",
        settings=RETAINS,
    ),
    "its termination takes too long, and the group retains": Case(
        "configure-instance-retention",
        "CONTINUE; terminate, one fewer; 63 s",
        f"{LAUNCHED}, {RETAINED}",
        settings=RETAINS,
    ),
    "heartbeats hold a termination for a hundred timeouts": Case(
        "lifecycle-hooks",
        "CONTINUE; terminate, one fewer; 2980 s, beating",
        f"{LAUNCHED}, Terminating, Terminating:Wait",
        settings=SHORT,
    ),
    "after a hundred timeouts the group retains it": Case(
        "configure-instance-retention",
        "CONTINUE; terminate, one fewer; 3020 s, beating",
        f"{LAUNCHED}, {RETAINED}",
        settings={**SHORT, **RETAINS},
    ),
    "its termination is continued, and the group would retain": Case(
        "configure-instance-retention",
        "CONTINUE; terminate, one fewer; CONTINUE",
        f"{LAUNCHED}, {TERMINATED}",
        "terminated",
        settings=RETAINS,
    ),
    "retained, it is terminated through the hook once more": Case(
        "manage-retained-instances",
        "CONTINUE; terminate, one fewer; ABANDON; terminate; CONTINUE",
        f"{LAUNCHED}, {RETAINED}, {TERMINATED}",
        "terminated",
        settings=RETAINS,
    ),
    "retained, it is retained again": Case(
        "manage-retained-instances",
        "CONTINUE; terminate, one fewer; ABANDON; terminate; ABANDON",
        f"{LAUNCHED}, {RETAINED}, {RETAINED}",
        settings=RETAINS,
    ),
    # set aside: no hook runs
    "it is put on standby": Case(
        "as-enter-exit-standby", "CONTINUE; standby", f"{LAUNCHED}, EnteringStandby, Standby", others="Pending:Wait"
    ),
    "it comes back from standby": Case(
        "as-enter-exit-standby",
        "CONTINUE; standby, one fewer; back from standby",
        f"{LAUNCHED}, EnteringStandby, Standby, Pending, InService",
    ),
    "it is detached": Case(
        "ec2-auto-scaling-detach-attach-instances",
        "CONTINUE; detach",
        f"{LAUNCHED}, Detaching, Detached",
        others="Pending:Wait",
    ),
    "it is detached and not replaced": Case(
        "ec2-auto-scaling-detach-attach-instances", "CONTINUE; detach, one fewer", f"{LAUNCHED}, Detaching, Detached"
    ),
    # a new root volume: it leaves and joins, as the same instance
    "its root volume is replaced": Case(
        "replace-root-volume",
        "CONTINUE; new root volume; CONTINUE; CONTINUE",
        f"{LAUNCHED}, {NEW_ROOT_VOLUME}, {LAUNCHED}",
    ),
    "its root volume is replaced though the hook is abandoned": Case(
        "replace-root-volume",
        "CONTINUE; new root volume; ABANDON; CONTINUE",
        f"{LAUNCHED}, {NEW_ROOT_VOLUME}, {LAUNCHED}",
    ),
}


@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_an_instance_goes_through_the_documented_states(simulated: SimulatedGroup, case: Case) -> None:
    settings: dict[str, Any] = {"LifecycleHookSpecificationList": HOOKS, **case.settings}
    simulated.create(size=1, **settings)
    simulated.pass_time(2)
    for step in filter(None, case.steps.split("; ")):
        run_step(simulated, step)
    assert ", ".join(simulated.state_history("i-0001")) == case.states, GUIDE + case.page
    assert simulated.fleet.state("i-0001") == case.ec2
    assert ", ".join(state for i, state in simulated.states().items() if i != "i-0001") == case.others


def run_step(simulated: SimulatedGroup, step: str) -> None:
    """Do a step of a ``Case``."""
    number, _, beating = step.partition(" s")
    if step in CALLS:
        operation, request = CALLS[step]
        simulated.call(operation, InstanceId="i-0001", InstanceIds=["i-0001"], **request)
    elif not number.isdecimal():
        hook, *_ = simulated.scaling.instance("i-0001")[1].actions
        simulated.complete("i-0001", step, hook)
    elif beating:
        for _ in range(int(number) // 20):
            for each in HOOKS:
                with contextlib.suppress(ApiError):  # the instance does not wait in this hook
                    simulated.call("RecordLifecycleActionHeartbeat", **each, InstanceId="i-0001")
            simulated.pass_time(20)
    else:
        simulated.pass_time(int(number))
    simulated.pass_time(2)


def waiting(simulated: SimulatedGroup) -> str:
    """Have one instance wait at launch; returns the token of its lifecycle action."""
    simulated.create(size=1, hooks=HOOKS)
    simulated.pass_time(2)
    return str(simulated.outbox.events[0]["detail"]["LifecycleActionToken"])


def test_the_global_timeout_is_never_above_48_hours(simulated: SimulatedGroup) -> None:
    simulated.create(size=0, hooks=[LAUNCH_HOOK | {"HeartbeatTimeout": 7200}])
    hooks = simulated.call("DescribeLifecycleHooks")["LifecycleHooks"]
    assert [hook["GlobalTimeout"] for hook in hooks] == [172800]


def test_an_instance_that_ec2_lost_is_not_retained(simulated: SimulatedGroup) -> None:
    (leaving,) = simulated.create_in_service(size=1, hooks=HOOKS, InstanceLifecyclePolicy=RETAIN)
    simulated.fleet.set_state(leaving, "terminated")
    simulated.pass_time(3)
    assert simulated.states()[leaving] == "Terminating:Wait"
    simulated.complete(leaving, "ABANDON", hook="etcd-terminate")
    simulated.pass_time(2)
    assert leaving not in simulated.states()


@pytest.mark.parametrize(
    ("operation", "request_", "message"),
    [
        (
            "TerminateInstanceInAutoScalingGroup",
            {"ShouldDecrementDesiredCapacity": True},
            "is in a Retained state and can't be terminated while decreasing desired capacity",
        ),
        ("SetInstanceProtection", {"ProtectedFromScaleIn": True}, "is not in InService or EnteringStandby or Standby."),
    ],
)
def test_a_retained_instance_cannot_be_protected_or_terminated_with_a_decrement(
    simulated: SimulatedGroup, operation: str, request_: dict[str, object], message: str
) -> None:
    (leaving,) = simulated.create_in_service(size=1, hooks=HOOKS, InstanceLifecyclePolicy=RETAIN)
    simulated.call("TerminateInstanceInAutoScalingGroup", InstanceId=leaving, **KEEP_CAPACITY)
    simulated.pass_time(2)
    simulated.complete(leaving, "ABANDON", hook="etcd-terminate")
    assert simulated.states()[leaving] == "Terminating:Retained"
    with pytest.raises(ApiError, match=f"The instance {leaving} {message}"):
        simulated.call(operation, InstanceId=leaving, InstanceIds=[leaving], **request_)


@pytest.mark.parametrize("hooks", [(), (LAUNCH_HOOK,), (TERMINATE_HOOK | {"DefaultResult": "CONTINUE"},)])
def test_instances_are_retained_only_by_a_hook_that_abandons(
    simulated: SimulatedGroup, hooks: tuple[dict[str, Any], ...]
) -> None:
    with pytest.raises(ApiError, match="requires at least one terminate lifecycle hook with default result ABANDON"):
        simulated.create(hooks=hooks, InstanceLifecyclePolicy=RETAIN)


def test_an_action_is_completed_by_its_token_too(simulated: SimulatedGroup) -> None:
    request = {"LifecycleActionToken": waiting(simulated), "LifecycleActionResult": "CONTINUE"}
    simulated.call("CompleteLifecycleAction", LifecycleHookName="etcd-launch", **request)
    simulated.pass_time(0)
    assert simulated.states() == {"i-0001": "InService"}


@pytest.mark.parametrize("operation", ["CompleteLifecycleAction", "RecordLifecycleActionHeartbeat"])
@pytest.mark.parametrize("by", ["instance ID", "token"])
@pytest.mark.parametrize("hook", ["etcd-launch", "etcd-terminate"])
def test_a_completed_action_gets_the_error_message_of_aws(
    simulated: SimulatedGroup, operation: str, by: str, hook: str
) -> None:
    token = waiting(simulated)
    simulated.complete("i-0001")
    name, value = {"token": ("LifecycleActionToken", token), "instance ID": ("InstanceId", "i-0001")}[by]
    with pytest.raises(ApiError) as refused:
        simulated.call(operation, LifecycleHookName=hook, LifecycleActionResult="CONTINUE", **{name: value})
    text = f"No active Lifecycle Action found with {by} {value}"
    assert (refused.value.code, refused.value.message) == ("ValidationError", text)


@pytest.mark.parametrize("seconds", [29, 7201])
def test_a_heartbeat_timeout_outside_30_to_7200_seconds_is_refused(simulated: SimulatedGroup, seconds: int) -> None:
    with pytest.raises(ApiError, match=str(seconds)):
        simulated.create(hooks=[LAUNCH_HOOK | {"HeartbeatTimeout": seconds}])


def test_deleting_the_launch_hook_abandons_waiting_launches(simulated: SimulatedGroup) -> None:
    waiting(simulated)
    simulated.call("DeleteLifecycleHook", LifecycleHookName="etcd-launch")
    assert simulated.states() == {"i-0001": "Terminating"}


def test_slow_instances_launch_and_terminate_at_different_times_within_the_limit(simulated):
    habits = Habits()
    habits.enable(habits=[Habit.SLOW_INSTANCES], seed=1)
    simulated.scaling.pace.delay_s = SlowInstances(habits, has_failed=lambda _: False).delay_s

    simulated.create(size=9)
    simulated.pass_time(2)
    assert set(simulated.states().values()) == {"Pending", "InService"}
    simulated.pass_time(MAX_DELAY_S)
    assert set(simulated.states().values()) == {"InService"}

    simulated.call("SetDesiredCapacity", DesiredCapacity=0)
    simulated.pass_time(3)
    assert 0 < len(simulated.states()) < 9
    simulated.pass_time(MAX_DELAY_S)
    assert not simulated.states()
