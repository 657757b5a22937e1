"""Stops the cluster of a ``CommandHarness``, deletes its parameters, and follows the printed remedy."""

import json
import re

from etcd_aws_cluster.core.stored.stage import is_forming
from tests.support.operations import boot_slowly, request_restore_by_resize


def succeed(cluster, line):
    exit_code, output = cluster.run(line)
    assert exit_code == 0, output
    return output


def stop(cluster):
    """Stop the cluster, and return its data."""
    assert cluster.world.write()
    succeed(cluster, "stop etcd --yes")
    data = cluster.world.data()
    # The disks are gone. The fake would take a new cluster with the same generation and addresses for the old one.
    cluster.world.etcd.clusters.clear()
    return data


def delete_parameters(cluster, path=""):
    """Delete the parameter of this name and all below it. Without a path, delete all parameters."""
    cluster.world.check_promises = lambda: None  # it counts the generations, which now begin at 1 again
    parameters = cluster.world.store.parameters
    for name in list(parameters):
        if not path or path in {name, name.partition("/")[0]}:
            del parameters[name]


def repair_as_printed(cluster, output):
    """Run ``repair-record``, if the output advises it."""
    for command in re.findall(r"etcd-aws (repair-record .*)", output):
        succeed(cluster, f"{command} --yes")


def restore_as_printed(cluster, output):
    (command,) = re.findall(r"To start with the newest backup: etcd-aws (.*)", output)
    succeed(cluster, f"{command} --yes")
    assert "is healthy" in succeed(cluster, "status etcd")


def request_newest_snapshot(cluster):
    """Leave the request of a restore of the newest snapshot, whose command was then interrupted."""
    snapshot = cluster.snapshots[-1]
    request = {"key": snapshot["key"], "version": snapshot["version"], "size": [3, 3]}
    request_restore_by_resize(cluster.world, json.dumps(request))


def begin_start(cluster, *, boot_s=600):
    """Scale the group up, until a cluster is forming whose hosts have not booted."""
    boot_slowly(cluster.world, boot_s)
    cluster.world.group.desired = 3
    while not is_forming(cluster.world.store.record):
        cluster.step()
