"""With default settings and writing clients, no learner votes without its links, and a broken link is reported."""

import json
import subprocess
import sys
import time
from itertools import permutations

import pytest

from etcd_aws_cluster.api.reasons import Reason
from lab import Lab
from lab.clients import Clients
from lab.paths import ROOT
from tests.support.lab_harness import SETTLE_S, LabHarness

pytestmark = [pytest.mark.end_to_end, pytest.mark.real_etcd, pytest.mark.timeout(1800)]

SLOWEST_PROBE_S = 10
"""After this time, etcd's metrics show each link that works."""


@pytest.fixture(scope="module")
def deployed_lab(tmp_path_factory):
    with Lab(tmp_path_factory.mktemp("links"), links=True) as lab:
        lab.deploy()
        lab.wait_in_service(3, SETTLE_S)
        yield lab


@pytest.fixture
def lab(deployed_lab):
    """The healthy cluster. Clients write during the test, and must lose nothing."""
    lab = deployed_lab
    lab.wait_for(lambda: read_status(lab)["well"], SETTLE_S, "health")
    with Clients(lab.client_urls, lab.tls) as clients:
        yield lab
    assert clients.history.writes
    assert clients.problems() == []


def read_status(lab):
    return json.loads(lab.try_etcd_aws("status", "-o", "json").stdout)


def followers(lab):
    return [member["instance"] for member in read_status(lab)["members"] if member["role"] == "voter"]


def peer_url(lab, instance_id):
    (address,) = (host["address"] for host in lab.hosts() if host["instance_id"] == instance_id)
    return f"https://{address}:2380"


def pause(lab):
    """Keep the controller from adding the next instance, so that its fault can be injected first."""
    lab.etcd_aws("pause", "--for", "30m", "--reason", "test")
    LabHarness(lab).run_controller()


def wait_for_new_instance(lab, old):
    def booting():
        return [instance_id for instance_id in lab.instances().keys() - old if lab.folder(instance_id).exists()]

    (new,) = lab.wait_for(booting, SETTLE_S, "a new instance")
    return new


def replace_while_paused(lab, instance_id):
    """Terminate an instance, and return its replacement, which has no member yet."""
    old = set(lab.instances())
    pause(lab)
    lab.autoscaling.terminate_instance_in_auto_scaling_group(
        InstanceId=instance_id, ShouldDecrementDesiredCapacity=False
    )
    return wait_for_new_instance(lab, old)


def assert_held_back(lab, learner, detail):
    """Wait until the status names the fault, and assert that the controller keeps waiting for the learner's links."""
    cluster = LabHarness(lab)
    lab.wait_for(lambda: detail in read_status(lab)["plan"]["detail"], SETTLE_S, f"the status to show {detail!r}")

    def is_controller_waiting():
        decision = cluster.logged("decision")[-1]
        return decision["reason"] == Reason.LEARNER_UNREACHED.name and learner in decision["detail"]

    lab.send_scheduled_event()
    lab.wait_for(is_controller_waiting, SETTLE_S, "the controller to wait for the learner's links")
    time.sleep(SLOWEST_PROBE_S)

    assert learner not in lab.wait_for(cluster.voters, SETTLE_S, "the voters")
    assert lab.instances()[learner] == "Pending:Wait"


def assert_joins(lab, learner):
    cluster = LabHarness(lab)
    lab.wait_for(lambda: cluster.is_settled(3), SETTLE_S, "the learner to join")
    assert learner in lab.instances()


def test_a_link_that_is_reset_shows_in_the_next_status_until_it_is_back(lab):
    instances = lab.instances()
    pair = followers(lab)

    lab.reject_links(permutations(pair))
    status = read_status(lab)
    assert [sorted(link) for link in status["broken_links"]] == [sorted(pair)]
    assert (status["well"], status["failure_tolerance"], status["alarms"]) == (False, 0, ["QuorumAtRisk"])
    assert LabHarness(lab).run_controller()["decision"] == "Settled"

    lab.reject_links([])
    status = read_status(lab)
    assert (status["broken_links"], status["failure_tolerance"]) == ([], 1)
    assert lab.instances() == instances


def test_a_learner_without_a_link_to_one_follower_joins_once_it_has_that_link(lab):
    leaving, staying = followers(lab)
    learner = replace_while_paused(lab, leaving)
    lab.cut_links(permutations([learner, staying]))
    lab.etcd_aws("resume")

    assert_held_back(lab, learner, "has no link to")
    assert peer_url(lab, staying) in lab.try_etcd_aws("status").stdout

    lab.cut_links([])
    assert_joins(lab, learner)


def test_a_learner_that_rejects_its_peers_certificates_joins_once_it_accepts_them(lab):
    learner = replace_while_paused(lab, followers(lab)[0])
    lab.override_unit(learner, {"ETCD_PEER_CRL_FILE": str(lab.folder(learner) / "missing.crl")})
    lab.etcd_aws("resume")

    assert_held_back(lab, learner, "no voter has reached")
    assert peer_url(lab, learner) in lab.try_etcd_aws("status").stdout

    lab.override_unit(learner, {})
    lab.signal_etcd(learner)
    assert_joins(lab, learner)


def test_a_refresh_names_a_learner_that_nobody_can_call_and_continues_once_it_is_reached(lab, tmp_path):
    old = set(lab.instances())
    output = tmp_path / "refresh.txt"
    command = [sys.executable, "-u", "-m", "etcd_aws", "refresh", lab.state.cluster, "--yes"]
    pause(lab)
    lab.refresh()  # the command starts none during a pause, but it follows one that is running

    with output.open("w") as file:
        refresh = subprocess.Popen(command, cwd=ROOT, env=lab.operator_environment(), stdout=file, stderr=file)
    try:
        learner = wait_for_new_instance(lab, old)
        lab.reject_links((voter, learner) for voter in old)
        lab.etcd_aws("resume")

        assert_held_back(lab, learner, "no voter has reached")
        lab.wait_for(lambda: peer_url(lab, learner) in output.read_text(), SETTLE_S, "refresh to name the URL")

        lab.reject_links([])
        assert refresh.wait(3 * SETTLE_S) == 0, output.read_text()
    finally:
        refresh.kill()
        refresh.wait()

    assert_joins(lab, learner)
    assert old.isdisjoint(lab.instances())
