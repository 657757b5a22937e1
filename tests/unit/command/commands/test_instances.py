"""What ``stop``, ``start`` and ``refresh`` refuse, and what they report of the data. test_newcomer.py runs them."""

import json
from itertools import chain, repeat
from unittest.mock import MagicMock

import pytest

from etcd_aws.__main__ import main
from tests.fakes.fake_clock import FakeClock
from tests.fakes.fake_functions import STATUS
from tests.support.operations import discard, has_all_data, request_restore, request_restore_by_resize
from tests.support.statuses import oldest_status, status
from tests.world import formed

PAUSED = {"paused": {"until": "2026-12-17T03:00:00+00:00", "reason": "disk test"}}
IN_SERVICE = [{"LifecycleState": "InService"}] * 3


@pytest.fixture
def run(functions, monkeypatch, capsys):
    """Return a function that runs a command that must fail. ``later_changes`` apply from the second status on."""

    def run(line, changes, later_changes=(), **group):
        aws = MagicMock()
        group = {"AutoScalingGroupName": "etcd", "DesiredCapacity": 3, "Instances": [], **group}
        aws.describe_auto_scaling_groups.side_effect = lambda **_: {"AutoScalingGroups": [group.copy()]}
        aws.update_auto_scaling_group.side_effect = lambda **request: group.update(request)
        aws.describe_instance_refreshes.side_effect = lambda **which: {
            "InstanceRefreshes": [{"Status": "Cancelled"}] if "InstanceRefreshIds" in which else []
        }
        response = {**status(formed()), "size_zero": "", **changes}
        responses = chain([response], repeat(response | dict(later_changes)))
        functions.respond(STATUS, lambda _call: next(responses))
        monkeypatch.setattr("boto3.session.Session", lambda **_: MagicMock(client=lambda *_, **__: aws))
        assert main(line.split(), FakeClock()) == 2
        return capsys.readouterr().err, aws.update_auto_scaling_group.called or aws.start_instance_refresh.called

    return run


@pytest.mark.parametrize(
    ("line", "changes", "group", "said"),
    [
        ("stop etcd -y", {"size_zero": "the cluster has no backups"}, {}, "has no backups"),
        ("stop etcd -y", {"failure_tolerance": -1}, {}, "without a quorum"),
        ("stop etcd -y", PAUSED, {}, "etcd-aws resume etcd"),
        ("stop etcd -y", {"alarms": ["ControllerNotRunning"]}, {}, "etcd-aws enable etcd"),
        ("stop etcd -y", {"alarms": ["ReconcileErrors"], "last_run_error": "denied"}, {}, "keeps failing: denied"),
        ("stop etcd -y", {}, {"Instances": [{"InstanceId": "i-1", "LifecycleState": "Standby"}]}, "i-1 is on standby"),
        ("start etcd", {}, {"DesiredCapacity": 0}, "Add --size"),
        ("start etcd --size 3", PAUSED, {"DesiredCapacity": 0}, "is paused"),
        ("start etcd --size 5", {}, {}, "already running"),
        ("start etcd", {"plan": oldest_status()["plan"] | {"reason": "QUORUM_LOST"}}, {}, "no quorum is confirmed"),
        ("start etcd", {"etcd_alarms": [{"kind": "NOSPACE"}]}, {}, "accepts no writes"),
        ("start etcd", {"etcd_alarms": [{"kind": "CORRUPT"}]}, {}, "accepts no writes"),
        ("refresh etcd -y", {"healthy_voters": 2, "well": False}, {}, "is degraded"),
        ("refresh etcd -y", {"alarms": ["Corrupt"], "well": False}, {}, "is degraded"),
        ("refresh etcd -y", {"service": "stalled", "well": False}, {}, "is unavailable"),
        ("refresh etcd -y", PAUSED, {}, "is paused"),
    ],
)
def test_a_command_that_would_hang_or_risk_data_is_refused(run, line, changes, group, said):
    message, has_changed = run(line, changes, **group)
    assert said in message
    assert not has_changed


def test_a_stop_whose_data_is_not_saved_says_how_to_cancel_it(run):
    assert "To cancel the stop: etcd-aws start etcd --size 3" in run("stop etcd -y", {"alarms": ["DataNotSaved"]})[0]


def test_start_cancels_the_stop_of_a_corrupt_cluster_and_does_not_wait_for_new_members(run):
    message, has_changed = run("start etcd", {"size": 3, "etcd_alarms": [{"kind": "CORRUPT"}]}, DesiredCapacity=0)
    assert "different data" in message
    assert has_changed


def test_a_cluster_that_fills_up_while_it_starts_is_not_reported_as_ready(run):
    fills_up = {"etcd_alarms": [{"kind": "NOSPACE"}]}
    assert "accepts no writes" in run("start etcd", {"etcd_alarms": []}, fills_up, Instances=IN_SERVICE)[0]


def test_a_cancelled_refresh_is_an_error(run):
    assert "has not succeeded (Cancelled)" in run("refresh etcd -y", {})[0]


def test_stop_names_its_final_snapshot_and_the_skipped_checks(cluster):
    exit_code, output = cluster.run("stop etcd --yes")
    assert (exit_code, "last.db" in output) == (0, True)
    assert cluster.data_of("v1") == cluster.world.written

    report = json.loads(cluster.world.store.parameters["last-snapshot"])
    cluster.world.store.parameters["last-snapshot"] = json.dumps(report | {"skipped": "etcd was not started."})
    assert "Skipped checks: etcd was not started." in cluster.run("stop etcd --yes")[1]

    assert cluster.run("start etcd")[0] == 0
    assert has_all_data(cluster.world)


def test_stop_promises_no_snapshot_of_discarded_data(cluster):
    discard(cluster.world)
    exit_code, output = cluster.run("stop etcd --yes")
    assert (exit_code, "WITHOUT a final snapshot" in output) == (0, True)


def test_stop_is_refused_if_the_data_is_discarded_during_the_prompt(cluster, monkeypatch):
    monkeypatch.setattr("builtins.input", lambda _: discard(cluster.world) or "yes")
    assert cluster.run("stop etcd")[0] == 2
    assert not cluster.resizes


@pytest.mark.parametrize("line", ["stop etcd --yes", "refresh etcd --yes"])
def test_a_command_that_would_interfere_with_a_restore_is_refused(cluster, line):
    cluster.describe_instance_refreshes = lambda **_: {"InstanceRefreshes": []}
    request_restore(cluster.world)
    exit_code, output = cluster.run(line)
    assert (exit_code, "a restore is replacing" in output) == (2, True)
    assert not cluster.resizes


def test_stop_is_refused_while_an_earlier_restore_request_could_still_apply(cluster):
    request_restore_by_resize(cluster.world)
    assert cluster.run("stop etcd --yes")[0] == 2
    cluster.world.live(minutes=2)
    assert cluster.run("stop etcd --yes")[0] == 0
