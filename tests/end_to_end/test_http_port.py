"""A running cluster switches to a separate HTTP port, heals and is restored with it, and switches back."""

import itertools
import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

import pytest

from lab.paths import LabError
from lab.processes import is_free
from lab.threads import in_background
from tests.support.lab_harness import SETTINGS, SETTLE_S, next_moment, store_changes

pytestmark = [pytest.mark.end_to_end, pytest.mark.real_etcd, pytest.mark.timeout(1800)]

HTTP_PORT = 2382
TWO_PORTS = SETTINGS | {"etcd:etcd_http_port": str(HTTP_PORT)}
IN_TRANSITION = TWO_PORTS | {"etcd:http_port_transition": "true"}
MARK_UNHEALTHY = "autoscaling:SetInstanceHealth"


class GrpcWriter:
    """Writes new keys with etcdctl, and remembers those that etcd has acknowledged."""

    def __init__(self, lab):
        self._lab = lab
        self._numbers = itertools.count()
        self._acknowledged = []

    @contextmanager
    def writing(self):
        """Write from before the block begins until after it has ended."""
        with in_background(self._write):
            self._wait_for_a_write()
            yield
            self._wait_for_a_write()

    def lost_keys(self):
        stored = self._lab.etcdctl.run("get", "/written/", "--prefix", "--keys-only").split()
        return set(self._acknowledged) - set(stored)

    def _write(self, ended):
        while not ended.wait(0.5):
            key = f"/written/{next(self._numbers)}"
            with suppress(LabError):  # a write can fail while its member leaves
                self._lab.etcdctl.run("put", key, "value")
                self._acknowledged.append(key)

    def _wait_for_a_write(self):
        count = len(self._acknowledged)
        self._lab.wait_for(lambda: len(self._acknowledged) > count, SETTLE_S, "an acknowledged write")


def test_a_cluster_switches_on_heals_recovers_its_data_and_switches_off(deployed):
    lab = deployed.lab
    writer = GrpcWriter(lab)

    with writer.writing():
        deploy_without_replacement(lab, IN_TRANSITION)
        roll_back_a_switch(deployed)
        assert members_with_http_port(lab) == 0

        lab.deploy(TWO_PORTS)
        deployed.settle(3)
        assert members_with_http_port(lab) == 3
        assert deployed.calls()[MARK_UNHEALTHY] == 0

        replace_a_killed_host(deployed)
    assert not writer.lost_keys()

    marks_of_the_killed_host = deployed.calls()[MARK_UNHEALTHY]
    restore_a_point_in_time(deployed)
    recover_a_deleted_key(lab)
    assert members_with_http_port(lab) == 3

    with writer.writing():
        with pytest.raises(LabError, match="First deploy etcd:etcd_http_port=2382 with etcd:http_port_transition=true"):
            lab.deploy(SETTINGS)
        lab.deploy(IN_TRANSITION)
        deployed.settle(3)
        deploy_without_replacement(lab, SETTINGS)

    assert members_with_http_port(lab) == 0
    assert not writer.lost_keys()
    assert deployed.calls()[MARK_UNHEALTHY] == marks_of_the_killed_host
    assert lab.try_etcd_aws("status").returncode == 0


def members_with_http_port(lab):
    instances = lab.instances()
    addresses = [host["address"] for host in lab.hosts() if host["instance_id"] in instances]
    return sum(not is_free(address, HTTP_PORT) for address in addresses)


def deploy_without_replacement(lab, settings):
    instances = lab.instances()
    lab.deploy(settings)
    assert lab.instances() == instances


def roll_back_a_switch(deployed):
    """Cancel the instance refresh when the cluster has voters of both kinds."""
    lab = deployed.lab
    old_instances = set(lab.instances())

    with ThreadPoolExecutor(1) as pool:
        deployment = pool.submit(lab.deploy, TWO_PORTS)
        lab.wait_for(lambda: old_instances - set(lab.instances()), SETTLE_S, "the first member to be replaced")
        lab.autoscaling.cancel_instance_refresh(AutoScalingGroupName=lab.state.cluster)
        with pytest.raises(LabError, match="UPDATE_ROLLBACK_COMPLETE"):
            deployment.result()
    deployed.settle(3)


def replace_a_killed_host(deployed):
    """EC2 reports the host as running, so the controller has to find it."""
    lab = deployed.lab
    killed, *survivors = lab.instances()

    lab.kill(killed, ec2="running")
    deployed.run_controller()
    lab.wait_for(lambda: killed not in lab.instances(), SETTLE_S, "the replacement")
    deployed.settle(3)

    assert deployed.calls()[MARK_UNHEALTHY] > 0
    assert set(survivors) < set(lab.instances())


def restore_a_point_in_time(deployed):
    lab = deployed.lab
    lab.etcd_aws("backup")
    lab.etcdctl.run("put", "/app/config", "right")
    store_changes(lab)
    moment = next_moment(lab)
    lab.etcdctl.run("put", "/app/config", "wrong")
    store_changes(lab)

    lab.etcd_aws("restore", "--at", moment, "--yes")
    deployed.settle(3)

    assert value_of(lab, "/app/config") == "right"


def recover_a_deleted_key(lab):
    lab.etcdctl.run("put", "/app/flag", "right")
    deletion = json.loads(lab.etcdctl.run("del", "/app/flag", "--write-out=json"))

    lab.etcd_aws("restore-keys", "/app/flag", "--before", str(deletion["header"]["revision"]), "--yes")

    assert value_of(lab, "/app/flag") == "right"


def value_of(lab, key):
    return lab.etcdctl.run("get", key, "--print-value-only").strip()
