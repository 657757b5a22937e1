"""Which scaling activities show that AWS cannot launch instances."""

from datetime import UTC, datetime

import pytest

from etcd_aws_cluster.aws.launches import find_failed_launch
from tests.support.aws_stubs import SESSION
from tests.support.scaling_activities import ABANDONED, REFUSED, UNUSABLE_KEY


def launch(status):
    return {"Description": "Launching a new EC2 instance: i-1", "StatusCode": status}


def started(activity, *, minute):
    return activity | {"StartTime": datetime(2026, 12, 17, 3, minute, tzinfo=UTC)}


def terminated_for(reason):
    """Return the recorded launch, with another of the reasons that EC2's API reference lists for StateReason."""
    message = UNUSABLE_KEY["StatusMessage"].partition("Client.")[0] + reason
    return UNUSABLE_KEY | {"StatusMessage": message}


@pytest.mark.parametrize(
    "failure",
    [
        REFUSED,
        UNUSABLE_KEY,
        terminated_for("Client.InternalError"),
        terminated_for("Client.VolumeLimitExceeded"),
        terminated_for("Server.InternalError"),
    ],
)
def test_a_launch_that_ec2_has_refused_or_terminated_is_a_failure(failure):
    assert find_failed_launch([failure, launch("Successful")]) == failure


@pytest.mark.parametrize(
    "last_launch",
    [
        launch("Successful"),
        launch("Cancelled"),
        ABANDONED,
        terminated_for("Client.UserInitiatedShutdown"),
        terminated_for("Client.InstanceInitiatedShutdown"),
    ],
)
def test_aws_is_not_blamed_after_it_has_delivered_an_instance(last_launch):
    assert find_failed_launch([last_launch, REFUSED]) is None


def test_no_running_launch_is_a_failure_or_hides_a_cancelled_one():
    statuses = SESSION.client("autoscaling").meta.service_model.shape_for("ScalingActivityStatusCode").enum
    running = [launch(status) for status in statuses if status not in {"Successful", "Failed", "Cancelled"}]

    assert launch("MidLifecycleAction") in running
    assert find_failed_launch(running) is None
    assert find_failed_launch([*running, UNUSABLE_KEY]) == UNUSABLE_KEY


@pytest.mark.parametrize(
    ("status", "minute", "is_disproved"),
    [
        ("MidLifecycleAction", 6, True),
        ("MidLifecycleAction", 5, False),
        ("MidLifecycleAction", 4, False),  # it may have used up the quota
        ("InProgress", 6, False),
    ],
)
def test_only_a_later_launch_that_waits_at_its_hook_disproves_a_refusal(status, minute, is_disproved):
    activities = [started(launch(status), minute=minute), started(REFUSED, minute=5), started(REFUSED, minute=1)]
    assert (find_failed_launch(activities) is None) is is_disproved


def test_a_disproved_refusal_does_not_hide_an_unusable_key():
    cancelled = started(UNUSABLE_KEY, minute=4)
    activities = [started(launch("MidLifecycleAction"), minute=6), started(REFUSED, minute=5), cancelled]
    assert find_failed_launch(activities) == cancelled


@pytest.mark.parametrize("status", ["Successful", "Failed"])
def test_terminations_are_ignored(status):
    termination = {"Description": "Terminating EC2 instance: i-1", "StatusCode": status}
    assert find_failed_launch([termination, REFUSED]) == REFUSED
