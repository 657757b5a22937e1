"""The status of members that are slow, or that only the controller cannot read."""

import re
from dataclasses import replace
from unittest.mock import Mock

import pytest

from etcd_aws.client.health import health
from etcd_aws.client.status import parse_status
from etcd_aws_cluster.api.symptoms import Symptom
from etcd_aws_cluster.controller.tasks.performance import Performance
from etcd_aws_cluster.core.facts.model import MemberStatus
from etcd_aws_cluster.etcd.wire import parse_versions
from etcd_aws_cluster.status.function import add_alarms, add_metrics
from tests.fakes.etcd_hosts import CONTROLLER
from tests.support.statuses import observed, printed, status
from tests.world import formed


def failing(*symptoms):
    """Return a cluster whose members cannot be read, each with its symptom."""
    world = formed()
    symptom_at = dict(zip((member.endpoint for member in observed(world).statuses), symptoms, strict=True))
    world.etcd.read = lambda endpoint: MemberStatus(endpoint=endpoint, error="failed", symptom=symptom_at[endpoint])
    return world


def reporting(*, metrics=None, **fields):
    """Return a cluster whose healthy members report these fields and metrics."""
    world = formed()
    read = world.etcd.read
    read_metrics = world.etcd.read_metrics
    world.etcd.read = lambda endpoint: replace(read(endpoint), **fields)
    world.etcd.read_metrics = lambda endpoint: replace(read_metrics(endpoint), **metrics or {})
    return world


@pytest.mark.parametrize(
    ("symptom", "remedy"),
    [
        (Symptom.SLOW, "#a-member-is-slow"),
        (Symptom.HANGS, "#a-client-leaks-connections"),
        (Symptom.UNREACHABLE, "security groups"),
        (Symptom.NO_CREDENTIALS, "cannot get its certificate"),
        (Symptom.LOGIN_REJECTED, "#certificates-and-users"),
        pytest.param(None, "Repair what the errors below name", id="an error without a symptom, such as TLS's"),
    ],
)
@pytest.mark.parametrize("third", [Symptom.REFUSED, Symptom.NO_LEADER])
def test_a_cluster_that_may_serve_its_clients_is_not_called_unavailable(capsys, symptom, remedy, third):
    found = status(failing(symptom, symptom, third))
    output = printed(capsys, found)

    assert "QuorumLost" in found["alarms"]
    assert output.startswith("etcd is of UNKNOWN health   0 of 3 voters healthy, NO QUORUM CONFIRMED")
    assert remedy in output
    assert health(parse_status(found)) == "unknown", "`list` and `logs` say the same"
    assert "QuorumAtRisk" not in output


@pytest.mark.parametrize(
    "symptoms",
    [(Symptom.REFUSED, Symptom.REFUSED, Symptom.SLOW), (Symptom.REFUSED, Symptom.HANGS, Symptom.NO_LEADER)],
    ids=["most are down", "one is down, and one knows no leader"],
)
def test_a_quorum_that_is_known_to_be_lost_is_called_lost(capsys, symptoms):
    output = printed(capsys, status(failing(*symptoms)))
    assert output.startswith("etcd is UNAVAILABLE")
    assert "CONFIRMED" not in output


def test_a_quorum_read_outweighs_a_member_that_knows_no_leader(capsys):
    """Two zones have lost their link, and the functions run in the zone without the leader."""
    world = formed()
    leader = world.leader()
    cut_off, connected = world.followers()
    world.etcd.cut(leader, cut_off)
    world.etcd.cut(leader, CONTROLLER)

    output = printed(capsys, status(world))

    assert world.etcd.write_s(connected) < 1
    assert output.startswith("etcd is of UNKNOWN health   1 of 3 voters healthy, NO QUORUM CONFIRMED")
    assert "do not restore while clients can write. Undo the last change to security groups" in output
    assert f"{world.endpoint(connected)}: healthy" in output


def test_a_member_that_is_cut_off_together_with_the_functions_does_not_speak_for_the_majority(capsys):
    world = formed()
    isolated, connected = world.followers()
    for member in (world.leader(), connected):
        world.etcd.cut(member, isolated)
        world.etcd.cut(member, CONTROLLER)

    output = printed(capsys, status(world))

    assert world.etcd.write_s(connected) < 1
    assert output.startswith("etcd is of UNKNOWN health   0 of 3 voters healthy, NO QUORUM CONFIRMED")
    assert "do not restore while clients can write" in output


def test_a_wrong_password_is_no_reason_to_save_data_by_hand(capsys):
    world = formed()
    rejected = {"version": "3.7.4", "error": "etcd rejected the user", "symptom": Symptom.LOGIN_REJECTED}
    world.etcd.read = lambda endpoint: MemberStatus(endpoint=endpoint, **rejected)

    output = printed(capsys, status(world))

    assert "Terminate nothing" in output
    assert "by hand" not in output


def test_the_alarm_does_not_advise_a_restore_while_a_quorum_responds(capsys):
    output = printed(capsys, add_alarms(status(formed()), ["QuorumLost"]))

    assert "A quorum responds now, so do not restore" in output
    assert "etcd-aws restore" not in output


def test_slow_logins_degrade_a_cluster_that_has_its_quorum(capsys):
    output = printed(capsys, status(reporting(symptom=Symptom.SLOW)))
    assert output.startswith("etcd is DEGRADED   3 of 3 voters healthy, tolerates 1 failure")
    assert "Logins are slow on i-0001, i-0002, i-0003" in output


def test_each_member_is_shown_with_the_sync_time_that_the_controller_measured_and_its_uptime(capsys):
    world = reporting(metrics={"started_at": formed().clock.now() - 7300})
    view = observed(world)
    slow, *others = view.statuses
    performance = Performance(Mock(), Mock())
    performance.measure(replace(view, statuses=(replace(slow, recent_sync_s=0.8), *others)), {})
    world.store.note_run(performance.values)

    found = add_metrics(status(world), world.store.last_metrics())

    assert found["metrics"] == {}
    assert re.findall(r"(800.0 ms|\?) +2 h", printed(capsys, found)) == ["800.0 ms", "?", "?"]


@pytest.mark.parametrize(("open_files", "is_shown"), [(799, False), (800, True)])
def test_open_files_are_shown_near_the_limit(capsys, open_files, is_shown):
    output = printed(capsys, status(reporting(metrics={"open_files": open_files, "max_open_files": 1000})))
    assert ("of its limit of open files" in output) == is_shown


@pytest.mark.parametrize(
    ("cluster_version", "is_shown"), [("3.6.0", True), ("3.7.0", False), ("3.0.0", False), ("not_decided", False)]
)
def test_a_downgrade_that_was_begun_is_shown(capsys, cluster_version, is_shown):
    versions = parse_versions({"etcdserver": "3.7.4", "etcdcluster": cluster_version})
    output = printed(capsys, status(reporting(older_cluster_version=versions.older_cluster_version)))
    assert ("etcdctl downgrade cancel" in output) == is_shown


def test_an_upgrade_is_not_shown_as_a_downgrade(capsys):
    found = status(reporting(older_cluster_version="3.6"))
    found["members"][0]["older_cluster_version"] = None
    assert "downgrade" not in printed(capsys, found)


def test_a_slow_disk_is_named_in_place_of_the_logins_that_it_delays(capsys):
    found = status(reporting(symptom=Symptom.SLOW))
    found["members"][0]["sync_ms"] = 800

    output = printed(capsys, found)

    assert f"The disk is slow on {found['members'][0]['instance']}\n  Then:  etcd-aws explain" in output
    assert "Logins" not in output


def test_an_unhealthy_voter_gets_a_command_also_if_no_alarm_fires(capsys):
    world = formed(5)
    follower = world.followers()[0]
    world.etcd.cut(follower, world.leader())

    output = printed(capsys, status(world))

    assert f"{follower} is unhealthy: it knows no leader\n  Then:  etcd-aws explain" in output
    assert "#a-member-knows-no-leader" in output


@pytest.mark.parametrize("as_learner", [True, False])
def test_a_member_that_was_added_by_hand_is_named_with_the_command_that_removes_it(capsys, as_learner):
    world = formed()
    world.etcd.add_member(world.endpoint(world.leader()), "http://10.9.9.9:2380", as_learner=as_learner)
    (added,) = (member for member in world.cluster().members.values() if not member.is_started)

    output = printed(capsys, status(world))

    assert f"Member {added.member_id:x} at 10.9.9.9 has no instance in the group" in output
    assert f"Then:  etcdctl member remove {added.member_id:x}" in output


def test_a_member_that_the_controller_has_added_is_not_called_added_by_hand(capsys):
    world = formed()
    world.boots["i-0004"] = False
    world.group.desired = 4
    world.live(minutes=2)

    output = printed(capsys, status(world))

    assert "joining learner" in output
    assert "by hand" not in output


def test_slow_watchers_are_shown_without_a_warning(capsys):
    found = status(reporting(metrics={"slow_watchers": 2}))
    (line,) = [line for line in printed(capsys, found).splitlines() if line.startswith("Slow watchers: ")]

    assert all(f"2 on {member['instance']}" in line for member in found["members"])
    assert "continuous backup" in line
    assert found["well"]
    assert "watchers" not in printed(capsys, status(formed()))
