"""Instance refresh and warm pool."""

import pytest

from lab.local_aws.autoscaling.ports import ApiError
from tests.lab.simulated import LAUNCH_HOOK, TERMINATE_HOOK, SimulatedGroup

HOOKS = (LAUNCH_HOOK, TERMINATE_HOOK)
LAUNCH_FIRST = {"MinHealthyPercentage": 100, "MaxHealthyPercentage": 110}


def count(simulated: SimulatedGroup, state: str) -> int:
    return list(simulated.states().values()).count(state)


def newest(simulated: SimulatedGroup) -> dict[str, object]:
    refresh: dict[str, object] = simulated.call("DescribeInstanceRefreshes")["InstanceRefreshes"][0]
    return refresh


def drive(simulated: SimulatedGroup) -> list[int]:
    """Continue every action, one a second, and return how many were in service at each second."""
    in_service = []
    for _ in range(60):
        for instance_id, state in simulated.states().items():
            if state.endswith(":Wait"):
                simulated.complete(instance_id, hook="etcd-launch" if state.startswith("Pending") else "etcd-terminate")
                break
        simulated.pass_time(1)
        in_service.append(count(simulated, "InService"))
    return in_service


@pytest.mark.parametrize("most", [100, 110])
def test_a_refresh_from_100_percent_never_serves_with_fewer_than_desired(simulated: SimulatedGroup, most: int) -> None:
    old = set(simulated.create_in_service(size=3, hooks=HOOKS))
    simulated.call("StartInstanceRefresh", Preferences=LAUNCH_FIRST | {"MaxHealthyPercentage": most})
    in_service = drive(simulated)
    assert (min(in_service), max(in_service)) == (3, 3)
    assert (newest(simulated)["Status"], newest(simulated)["PercentageComplete"]) == ("Successful", 100)
    assert not old & set(simulated.states())


def test_a_refresh_up_to_100_percent_terminates_one_and_launches_at_the_same_time(simulated: SimulatedGroup) -> None:
    old = set(simulated.create_in_service(size=3, hooks=HOOKS))
    simulated.call("StartInstanceRefresh", Preferences={})
    simulated.pass_time(2)
    assert sorted(simulated.states().values()) == ["InService", "InService", "Pending:Wait", "Terminating:Wait"]
    assert min(drive(simulated)) == 2
    assert newest(simulated)["Status"] == "Successful"
    assert not old & set(simulated.states())


def test_a_refresh_replaces_several_at_a_time_when_the_percentages_allow(simulated: SimulatedGroup) -> None:
    simulated.create_in_service(size=4, hooks=HOOKS)
    simulated.call("StartInstanceRefresh", Preferences={"MinHealthyPercentage": 50})
    simulated.pass_time(2)
    assert count(simulated, "Terminating:Wait") == 2


@pytest.mark.parametrize("health_data_s", [0, 80])
def test_a_refresh_waits_for_health_data_and_warmup(simulated: SimulatedGroup, health_data_s: int) -> None:
    simulated.scaling.pace.health_data_s = health_data_s
    simulated.create_in_service(size=1, hooks=HOOKS)
    simulated.call("StartInstanceRefresh", Preferences=LAUNCH_FIRST | {"InstanceWarmup": 20})
    simulated.pass_time(2)
    simulated.complete("i-0002")
    simulated.pass_time(health_data_s + 15)
    assert simulated.states() == {"i-0001": "InService", "i-0002": "InService"}
    simulated.pass_time(6)
    assert simulated.states() == {"i-0001": "Terminating:Wait", "i-0002": "InService"}


def test_skip_matching_keeps_instances_that_have_the_current_template(simulated: SimulatedGroup) -> None:
    kept = simulated.create_in_service(size=2, hooks=HOOKS)
    simulated.call("StartInstanceRefresh", Preferences={"SkipMatching": True})
    simulated.pass_time(2)
    assert (list(simulated.states()), newest(simulated)["Status"]) == (kept, "Successful")


def test_a_refresh_applies_the_desired_launch_template(simulated: SimulatedGroup) -> None:
    simulated.create_in_service(size=1, hooks=HOOKS)
    wanted = {"LaunchTemplate": {"LaunchTemplateId": "lt-1", "Version": "2"}}
    simulated.call("StartInstanceRefresh", Preferences=LAUNCH_FIRST, DesiredConfiguration=wanted)
    drive(simulated)
    assert simulated.describe()["Instances"][0]["LaunchTemplate"]["Version"] == "2"
    assert simulated.describe()["LaunchTemplate"]["Version"] == "2"


def test_a_cancelled_refresh_waits_for_its_launch_and_starts_no_other(simulated: SimulatedGroup) -> None:
    old = simulated.create_in_service(size=3, hooks=HOOKS, TerminationPolicies=["NewestInstance"])
    simulated.call("StartInstanceRefresh", Preferences=LAUNCH_FIRST)
    simulated.pass_time(2)
    simulated.call("CancelInstanceRefresh")
    simulated.pass_time(30)
    assert newest(simulated)["Status"] == "Cancelling"
    (coming,) = set(simulated.states()) - set(old)
    simulated.complete(coming, result="ABANDON")
    simulated.pass_time(1)
    simulated.complete(coming, hook="etcd-terminate")
    simulated.pass_time(2)
    assert newest(simulated)["Status"] == "Cancelled"
    assert list(simulated.states()) == old


def test_a_refresh_whose_new_instances_never_serve_fails_after_an_hour_and_has_replaced_none(
    simulated: SimulatedGroup,
) -> None:
    old = simulated.create_in_service(size=3, hooks=HOOKS, TerminationPolicies=["NewestInstance"])
    simulated.call("StartInstanceRefresh", Preferences=LAUNCH_FIRST)
    simulated.pass_time(3599)
    assert newest(simulated)["Status"] == "InProgress"
    simulated.pass_time(2)
    assert newest(simulated)["Status"] == "Failed"
    assert [simulated.states()[i] for i in old] == ["InService"] * 3


def test_an_image_named_by_a_parameter_allows_only_a_plain_refresh(simulated: SimulatedGroup) -> None:
    simulated.create_in_service(size=1, hooks=HOOKS)
    simulated.fleet.image_id = "resolve:ssm:/aws/service/image"
    skipping = {"Preferences": {"SkipMatching": True}}
    configured = {"DesiredConfiguration": {"LaunchTemplate": {"LaunchTemplateId": "lt-1", "Version": "2"}}}
    for request in (skipping, configured):
        with pytest.raises(ApiError, match="Systems Manager parameter"):
            simulated.call("StartInstanceRefresh", **request)
    simulated.call("StartInstanceRefresh")


def test_a_second_refresh_is_refused_while_one_is_in_progress(simulated: SimulatedGroup) -> None:
    simulated.create_in_service(size=1, hooks=HOOKS)
    simulated.call("StartInstanceRefresh")
    assert newest(simulated)["Status"] == "Pending"
    assert "StartTime" not in newest(simulated)
    with pytest.raises(ApiError) as refused:
        simulated.call("StartInstanceRefresh")
    assert refused.value.code == "InstanceRefreshInProgress"


def test_the_warm_pool_fills_to_the_prepared_capacity_and_stops_its_instances(simulated: SimulatedGroup) -> None:
    simulated.create_in_service(size=1, hooks=HOOKS)
    simulated.call("PutWarmPool", MaxGroupPreparedCapacity=3)
    simulated.pass_time(2)
    pool = simulated.call("DescribeWarmPool")
    assert [each["LifecycleState"] for each in pool["Instances"]] == ["Warmed:Pending:Wait"] * 2
    for each in pool["Instances"]:
        simulated.complete(each["InstanceId"])
    simulated.pass_time(1)
    assert [each["LifecycleState"] for each in simulated.call("DescribeWarmPool")["Instances"]] == [
        "Warmed:Stopped"
    ] * 2
    assert (simulated.fleet.state("i-0002"), simulated.states()) == ("stopped", {"i-0001": "InService"})


def test_scaling_out_takes_an_instance_from_the_warm_pool_through_the_launch_hook_again(
    simulated: SimulatedGroup,
) -> None:
    simulated.create_in_service(size=1, hooks=HOOKS)
    simulated.call("PutWarmPool", MaxGroupPreparedCapacity=2, PoolState="Running")
    simulated.pass_time(2)
    simulated.complete("i-0002")
    simulated.call("SetDesiredCapacity", DesiredCapacity=2)
    simulated.pass_time(2)
    simulated.complete("i-0002")
    assert simulated.state_history("i-0002") == [
        "Warmed:Pending",
        "Warmed:Pending:Wait",
        "Warmed:Pending:Proceed",
        "Warmed:Running",
        "Pending",
        "Pending:Wait",
        "Pending:Proceed",
        "InService",
    ]


def test_deleting_the_warm_pool_terminates_its_instances_through_the_hook(simulated: SimulatedGroup) -> None:
    simulated.create_in_service(size=1, hooks=[TERMINATE_HOOK])
    simulated.call("PutWarmPool", MaxGroupPreparedCapacity=2)
    simulated.pass_time(3)
    simulated.call("DeleteWarmPool")
    simulated.pass_time(2)
    assert simulated.call("DescribeWarmPool")["WarmPoolConfiguration"]["Status"] == "PendingDelete"
    simulated.complete("i-0002", hook="etcd-terminate")
    simulated.pass_time(3)
    assert simulated.call("DescribeWarmPool") == {"WarmPoolConfiguration": None, "Instances": []}


def test_a_cancelled_refresh_terminates_the_extra_instance_if_the_old_ones_are_protected(
    simulated: SimulatedGroup,
) -> None:
    """Without protection an old instance would be terminated, because it has the oldest launch template."""
    simulated.scaling.pace.cancel_s = 0
    old = simulated.create_in_service(size=3, hooks=HOOKS)
    simulated.call("UpdateAutoScalingGroup", LaunchTemplate={"LaunchTemplateId": "lt-1", "Version": "2"})
    preferences = LAUNCH_FIRST | {"SkipMatching": True, "ScaleInProtectedInstances": "Refresh"}
    simulated.call("SetInstanceProtection", InstanceIds=old, ProtectedFromScaleIn=True)
    simulated.call("StartInstanceRefresh", Preferences=preferences)
    simulated.pass_time(2)
    simulated.call("CancelInstanceRefresh")
    simulated.pass_time(1)
    states = simulated.states()
    assert [states.pop(i) for i in old] == ["InService"] * 3
    assert list(states.values()) == ["Terminating:Wait"]


def test_a_refresh_replaces_protected_instances_only_if_its_preferences_allow_it(simulated: SimulatedGroup) -> None:
    old = simulated.create_in_service(size=2, hooks=HOOKS)
    simulated.call("SetInstanceProtection", InstanceIds=old, ProtectedFromScaleIn=True)
    simulated.call("StartInstanceRefresh", Preferences=LAUNCH_FIRST)
    drive(simulated)
    assert set(old) < set(simulated.states())
    simulated.call("CancelInstanceRefresh")
    simulated.pass_time(1)
    simulated.call("StartInstanceRefresh", Preferences=LAUNCH_FIRST | {"ScaleInProtectedInstances": "Refresh"})
    drive(simulated)
    assert not set(old) & set(simulated.states())
