"""A pending ``etcd-aws discard`` is visible, and can be undone."""

import re

import pytest

from etcd_aws_cluster.status.backups import last_backup
from tests.unit.command.stopped_cluster import delete_parameters, stop, succeed

WARNING = "somebody has asked to discard the data of etcd"


def test_the_way_to_keep_the_data_is_named_before_the_question(cluster, monkeypatch):
    monkeypatch.setattr("builtins.input", lambda _question: "no")

    exit_code, output = cluster.run("discard etcd")

    assert exit_code == 2
    assert "etcd-aws status etcd" in output
    assert "discard" not in cluster.world.store.parameters


@pytest.mark.parametrize(("is_stopped", "expected_exit_code"), [(False, 0), (True, 1)])
def test_status_reports_a_discard_until_it_expires(cluster, is_stopped, expected_exit_code):
    if is_stopped:
        stop(cluster)
    deadline = re.search("Until .* UTC", succeed(cluster, "discard etcd --yes"))[0]

    exit_code, output = cluster.run("status etcd")

    assert exit_code == expected_exit_code
    assert f"{WARNING}. {deadline}" in output
    cluster.world.clock.sleep(3601)
    assert WARNING not in cluster.run("status etcd")[1]


def test_start_reports_that_the_cluster_starts_empty(cluster):
    data = stop(cluster)
    succeed(cluster, "discard etcd --yes")
    cluster.step()

    assert WARNING in succeed(cluster, "start etcd")
    assert data.isdisjoint(cluster.world.data())
    assert WARNING not in succeed(cluster, "status etcd")


def test_the_command_to_which_the_status_leads_cancels_a_discard(cluster):
    data = stop(cluster)
    succeed(cluster, "discard etcd --yes")
    cluster.step()
    explain = re.search("mistake: etcd-aws (explain .*)", cluster.run("status etcd")[1])[1]
    parameter = re.search(r"delete-parameter --name /etcd-aws-cluster/orders/(\w+)", succeed(cluster, explain))[1]

    delete_parameters(cluster, parameter)

    assert WARNING not in succeed(cluster, "start etcd")
    assert data <= cluster.world.data()


@pytest.mark.parametrize("is_discarded", [True, False])
def test_a_stop_during_a_discard_is_still_reported_when_the_request_is_gone(cluster, is_discarded):
    cluster.back_up()
    read_status = cluster.status
    cluster.status = lambda: read_status() | {"backup": last_backup(lambda: (None, cluster.snapshots[-1]))}
    if is_discarded:
        succeed(cluster, "discard etcd --yes")
    stop(cluster)
    delete_parameters(cluster, "discard")

    assert ("only start EMPTY" in cluster.run("status etcd")[1]) == is_discarded
    assert cluster.run("start etcd")[0] == (2 if is_discarded else 0)
