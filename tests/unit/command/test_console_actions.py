"""Protection, standby, a detached member, a voter added by hand and a warm pool never cost the data.

``test_outside_events.py`` tries ``stop``, ``start``, ``restore`` and ``destroy`` after each of these actions. This file
has the scheduled stop, the other commands, and what the status says.
"""

import re
from datetime import timedelta
from types import SimpleNamespace

import pytest

from etcd_aws.client.ready import require_writable
from etcd_aws.errors import CommandError
from etcd_aws_cluster.api.metrics import Metric
from tests.support.manual_changes import detach, remove_retention
from tests.support.operations import discard, has_all_data, remove_member
from tests.unit.command import last_words
from tests.unit.command.outside_events import CONSOLE_ACTIONS, EventHarness
from tests.unit.command.reading_operator import ReadingOperator

BLOCKERS = {
    "protected": "i-0001 is protected from scale-in",
    "standby": "i-0001 is in the state Standby",
    "detached": "i-0001 is not in the group",
    "added_by_hand": "http://10.0.0.99:2380 is not in the group",
}
RUNBOOK = "etcd-aws explain docs/runbook.md#an-instance-was-detached"


@pytest.fixture
def cluster(monkeypatch, capsys):
    cluster = EventHarness(monkeypatch, capsys)
    cluster.back_up()
    return cluster


def sweep(names, *, besides=None):
    """Return the names as parameters, of which only ``besides`` runs in ``make test``."""
    return [pytest.param(name, marks=() if name == besides else pytest.mark.sweep) for name in names]


def act(cluster, action):
    CONSOLE_ACTIONS[action](cluster)
    cluster.wait(minutes=3)


def stop_on_schedule(cluster):
    """Set the size to 0, and let the wait for replacements pass."""
    world = cluster.world
    world.group.desired = 0
    cluster.wait(minutes=3)
    world.clock.advance(world.policy.replacement_wait)
    cluster.wait(minutes=5)


def read_status(cluster):
    """Return the exit code of ``status``, and its output without line breaks."""
    exit_code, output = cluster.run("status etcd")
    return exit_code, " ".join(output.split())


def follow_status(cluster):
    """Carry out the remedies in the status, except for cancelling the stop, and let them take effect."""
    _, output = cluster.run("status etcd")
    remedies = "\n".join(line for line in output.splitlines() if "etcd-aws start" not in line)
    assert ReadingOperator(cluster, lambda run: run()).follow(remedies), output
    cluster.wait(minutes=10)


def succeed(cluster, line):
    exit_code, output = cluster.run(line)
    assert exit_code == 0, output
    return output


def assert_stopped_with_all_data(cluster):
    assert not cluster.instances_in_group()
    assert cluster.data_of(cluster.status()["final_snapshot"]["name"]) == cluster.world.written
    succeed(cluster, "start etcd")
    assert has_all_data(cluster.world)


@pytest.mark.parametrize("action", sweep(BLOCKERS, besides="protected"))
def test_a_blocked_stop_keeps_all_voters_and_pages_until_the_printed_remedy_completes_it(cluster, action):
    world = cluster.world
    act(cluster, action)
    voters = world.voters()

    stop_on_schedule(cluster)

    assert world.voters() == voters
    assert world.write()
    assert world.telemetry.gauges[Metric.DATA_NOT_SAVED] == 1
    exit_code, status = read_status(cluster)
    assert exit_code != 0
    assert "DataNotSaved" in status
    assert BLOCKERS[action] in status

    follow_status(cluster)
    assert_stopped_with_all_data(cluster)


@pytest.mark.parametrize("action", sweep(BLOCKERS, besides="detached"))
def test_start_cancels_a_blocked_stop(cluster, action):
    act(cluster, action)
    stop_on_schedule(cluster)

    assert "is ready" in succeed(cluster, "start etcd")

    assert last_words.is_healthy(cluster)
    assert cluster.generation == 1
    assert "DataNotSaved" not in cluster.status()["alarms"]


@pytest.mark.parametrize("by_command", [True, False])
def test_a_warm_pool_does_not_block_a_stop(cluster, by_command):
    act(cluster, "warm_pool")

    if by_command:
        succeed(cluster, "stop etcd --yes")
    else:
        stop_on_schedule(cluster)

    assert_stopped_with_all_data(cluster)


@pytest.mark.sweep
def test_terminating_the_retained_instances_ends_a_stop_that_was_blocked_for_a_weekend(cluster):
    world = cluster.world
    act(cluster, "protected")
    stop_on_schedule(cluster)
    world.clock.advance(world.policy.longest_hook)
    cluster.wait(minutes=3)

    _, status = read_status(cluster)
    assert status.count("is retained") == 2
    assert len(world.voters()) == 3

    follow_status(cluster)
    assert_stopped_with_all_data(cluster)


def test_a_stop_pages_if_all_instances_are_protected(cluster):
    world = cluster.world
    for instance_id in world.voters():
        world.group.protect(instance_id)

    stop_on_schedule(cluster)

    assert world.telemetry.gauges[Metric.DATA_NOT_SAVED] == 1
    exit_code, output = cluster.run("stop etcd --yes")
    assert exit_code == 2
    assert BLOCKERS["protected"] in output

    follow_status(cluster)
    assert_stopped_with_all_data(cluster)


def block_stop_during_a_pause(cluster):
    succeed(cluster, "pause etcd --for 4h --reason repair")
    stop_on_schedule(cluster)


def block_stop_for_a_weekend(cluster):
    stop_on_schedule(cluster)
    cluster.world.clock.advance(cluster.world.policy.longest_hook)
    cluster.wait(minutes=3)


@pytest.mark.parametrize("block_stop", [block_stop_during_a_pause, block_stop_for_a_weekend])
def test_the_status_never_advises_leaving_standby_during_a_stop(cluster, block_stop):
    """AWS would raise the size to 1, and the cluster would shrink to one voter."""
    act(cluster, "standby")
    assert "exit-standby" in read_status(cluster)[1]

    block_stop(cluster)

    _, status = read_status(cluster)
    assert "i-0001 is on standby" in status
    assert "exit-standby" not in status


def test_the_status_warns_against_size_0_only_before_the_stop(cluster):
    act(cluster, "detached")
    assert "Do not set the group's size to 0" in read_status(cluster)[1]

    stop_on_schedule(cluster)

    assert "Do not set the group's size to 0" not in read_status(cluster)[1]


def test_stop_does_not_call_a_cluster_stopped_whose_members_are_all_detached(cluster):
    world = cluster.world
    world.group.desired = 0
    detach(world.group, *world.voters())
    cluster.wait(minutes=3)

    exit_code, output = cluster.run("stop etcd --yes")

    assert exit_code == 2
    assert "etcd is not stopped, because a member runs outside the group" in output


@pytest.mark.parametrize("action", sweep(CONSOLE_ACTIONS))
def test_refresh_succeeds_or_changes_nothing(cluster, action):
    world = cluster.world
    act(cluster, action)
    old_instances = world.in_service()

    exit_code, output = cluster.run("refresh etcd --yes")

    if action in {"protected", "standby"}:
        assert "nothing was changed" in output
        assert world.in_service() == old_instances
    else:
        assert exit_code == 0, output
        assert not world.in_service() & old_instances
    assert has_all_data(world)


@pytest.mark.parametrize("action", sweep(CONSOLE_ACTIONS, besides="detached"))
def test_a_deletion_releases_the_instances_although_its_discard_expires_soon(cluster, action):
    world = cluster.world
    act(cluster, action)
    discard(world, minutes=30)  # as the guard does before CloudFormation sets the size to 0
    world.clock.advance(timedelta(minutes=25))

    world.group.desired = 0
    cluster.wait(minutes=15)

    assert cluster.instances_in_group() == ({"i-0001"} if action in {"protected", "standby"} else set())


def test_destroy_blocks_writes_although_an_outdated_list_lacks_a_members_instance(cluster, monkeypatch):
    api = cluster.world.group.api
    describe = api.describe_auto_scaling_groups
    read_current_status = cluster.status

    def describe_without_first_instance(**request):
        (group,) = describe(**request)["AutoScalingGroups"]
        return {"AutoScalingGroups": [group | {"Instances": group["Instances"][1:]}]}

    def read_outdated_status_once():
        cluster.status = read_current_status
        with monkeypatch.context() as patch:
            patch.setattr(api, "describe_auto_scaling_groups", describe_without_first_instance)
            status = read_current_status()
        assert status["size_zero_code"] == "member-outside"
        return status

    cluster.status = read_outdated_status_once
    output = succeed(cluster, "destroy etcd --yes")

    name = re.search(r"The data is in (last.db@\S+)", output)[1]
    assert cluster.data_of(name) == cluster.world.written


def test_destroy_blocks_writes_although_an_outdated_status_shows_all_instances_protected(cluster):
    world = cluster.world
    for instance_id in world.voters():
        world.group.protect(instance_id)
    stop_on_schedule(cluster)
    outdated_statuses = [cluster.status()] * 2
    read_current_status = cluster.status
    cluster.status = lambda: outdated_statuses.pop() if outdated_statuses else read_current_status()

    output = succeed(cluster, "destroy etcd --yes")

    assert "The data is in last.db@" in output


def test_destroy_blocks_writes_although_the_alarm_outlasts_the_blocked_stop(cluster):
    act(cluster, "protected")
    stop_on_schedule(cluster)
    read_current_status = cluster.status
    cluster.status = lambda: read_current_status() | {"alarms": ["DataNotSaved"]}

    output = succeed(cluster, "destroy etcd --yes")

    assert "The data is in last.db@" in output


@pytest.mark.sweep
def test_destroy_needs_force_if_a_detached_member_already_blocks_a_stop(cluster):
    act(cluster, "detached")
    stop_on_schedule(cluster)

    exit_code, output = cluster.run("destroy etcd --yes")
    assert exit_code == 2
    assert "add --force" in output
    assert cluster.stack_status == "CREATE_COMPLETE"


@pytest.mark.parametrize("line", ["stop etcd --yes", "restore etcd --yes"])
def test_a_command_that_a_detached_member_would_defeat_leaves_the_size_alone(cluster, line):
    act(cluster, "detached")
    if line.startswith("restore"):
        stop_on_schedule(cluster)

    exit_code, output = cluster.run(line)

    assert exit_code == 2
    assert "a member runs outside the group" in output
    assert not cluster.resizes


@pytest.mark.parametrize(
    ("trouble", "code"),
    [
        (lambda _world: None, "member-outside"),
        (discard, "member-outside"),
        (lambda world: world.damage(world.leader()), "data-differs"),
        (lambda world: remove_retention(world.group), "instances-not-retained"),
        (lambda world: world.etcd.write_v2_key("/old"), "v2-keys"),
    ],
)
def test_a_member_outside_the_group_hides_no_other_obstacle(cluster, trouble, code):
    CONSOLE_ACTIONS["detached"](cluster)
    trouble(cluster.world)

    assert cluster.status()["size_zero_code"] == code


def test_the_status_names_detached_voters_and_advises_nothing_that_could_end_the_quorum(cluster):
    world = cluster.world
    detached = sorted(world.voters())
    detach(world.group, *detached)

    _, status = read_status(cluster)
    for instance_id in detached:
        assert f"{instance_id} is not in the group. It still counts as a voter" in status
    assert RUNBOOK in status
    assert "member remove" not in status
    assert "terminate" not in status.lower()

    for instance_id in detached[:2]:
        world.stop_for_good(instance_id)
    _, status = read_status(cluster)
    assert RUNBOOK in status
    assert "member remove" not in status


def test_a_voter_whose_instance_is_terminated_is_not_called_detached(cluster):
    world = cluster.world
    instance_id = world.followers()[0]
    detach(world.group, instance_id)
    world.group.lose(instance_id)
    world.let_hosts_act()

    assert "is not in the group" not in read_status(cluster)[1]


def test_start_does_not_wait_beside_a_detached_voter_that_is_down(cluster):
    world = cluster.world
    act(cluster, "detached")
    (instance_id,) = cluster.set_aside
    world.stop_for_good(instance_id)
    removal = f"etcdctl member remove {world.etcd.processes[instance_id].member_id:x}"
    assert removal in read_status(cluster)[1]

    exit_code, output = cluster.run("start etcd")
    assert exit_code == 2
    assert removal in output

    remove_member(world, instance_id)
    succeed(cluster, "start etcd")


def test_start_does_not_wait_for_a_voter_on_standby_that_is_down(cluster):
    act(cluster, "standby")
    cluster.world.stop_for_good("i-0001")

    assert "Healthy members: 3 of 3" in succeed(cluster, "start etcd")


def test_a_warm_pool_does_not_make_a_new_clusters_inherited_alarm_look_real():
    instances = [{"lifecycle": "Pending:Wait"}, {"lifecycle": "Warmed:Stopped"}]
    status = SimpleNamespace(cluster="etcd", etcd_alarms=[{"kind": "NOSPACE"}], instances=instances)
    require_writable(status)

    instances[0]["lifecycle"] = "InService"
    with pytest.raises(CommandError, match="accepts no writes"):
        require_writable(status)
