"""When an update of the image in a maintenance window is refused."""

from dataclasses import replace

import pytest

from etcd_aws_cluster.api.symptoms import FAILING_STARTS, FAULT_DESCRIPTIONS, Fault, Symptom
from etcd_aws_cluster.core.facts.model import EtcdAlarm
from etcd_aws_cluster.core.observation.diagnosis import diagnose
from etcd_aws_cluster.core.stored.record import FaultTimer
from etcd_aws_cluster.deployment.guard.window import is_image_update, window_problems
from tests.builders import NOW, a_member, a_record, a_view, iid, mid, statuses_of

THREE = tuple(a_member(n) for n in (1, 2, 3))
RESTARTS = {iid(2): tuple(int(NOW) - 60 * n for n in range(FAILING_STARTS, 0, -1))}
SLOW_DISK = {iid(2): FaultTimer(Fault.SLOW_DISK, since=int(NOW) - 60, confirmed_at=int(NOW))}


def reporting(**fields):
    return a_view(statuses=[replace(status, **fields) for status in statuses_of(THREE)])


@pytest.mark.parametrize(
    ("view", "reason"),
    [
        (a_view(record=a_record(THREE, state="retired")), "the cluster is stopped"),
        (a_view(members=THREE[:2]), "only 2 of 3 members are healthy"),
        (a_view(silent=[3]), "only 2 of 3 members are healthy"),
        (a_view(silent=[2, 3]), "no quorum is confirmed"),
        (reporting(members=None, symptom=Symptom.NO_LEADER), "the cluster has no quorum"),
        (reporting(symptom=Symptom.SLOW), "only 0 of 3 members are healthy"),
        (replace(a_view(), broken_links={frozenset({mid(2), mid(3)})}), "i-02 and i-03 cannot reach each other"),
        (reporting(is_stalled=True), "the cluster commits no writes"),
        (reporting(alarms=frozenset({EtcdAlarm(1, "NOSPACE")})), "an alarm of etcd blocks writes"),
        (a_view(record=replace(a_record(THREE), starts=RESTARTS)), "etcd keeps restarting on i-02"),
        (a_view(record=replace(a_record(THREE), faults=SLOW_DISK)), f"i-02 {FAULT_DESCRIPTIONS[Fault.SLOW_DISK]}"),
    ],
)
def test_a_stopped_or_unhealthy_cluster_is_not_patched_but_may_roll_back(view, reason):
    assert reason in next(window_problems(3, diagnose(view), lambda: False))
    assert not list(window_problems(3, diagnose(view), lambda: True))
    assert not list(window_problems(3, diagnose(a_view()), lambda: False))


def test_a_deployment_that_changes_more_than_the_image_is_not_a_window_update():
    old = {"Image": "ami-1", "LaunchTemplate": "lt-1:1", "Content": "a", "Size": "3"}
    new = old | {"Image": "ami-2", "LaunchTemplate": "lt-2:1"}
    assert is_image_update(new, old)
    assert not is_image_update(new | {"Content": "b"}, old)
    assert not is_image_update(old | {"Size": "5"}, old)
