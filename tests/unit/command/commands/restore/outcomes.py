"""Runs ``etcd-aws restore`` on a ``CommandHarness``, and checks that it has restored or refused."""

import re

from etcd_aws_cluster.api.backup_operations import InspectSnapshot
from tests.fakes.fake_functions import BACKUP_RESPONSES

_REQUESTS = {"restore-request", "restore"}
"""The parameters that the two procedures write."""


def assert_refused(cluster, line, reason):
    """Check that a command fails with an error that matches ``reason``, and requests nothing. Return its output."""
    exit_code, output = cluster.run(line)

    assert exit_code == 2, output
    assert re.search(reason, output), output
    assert not _REQUESTS & cluster.world.store.parameters.keys(), output
    assert not cluster.resizes
    return output


def assert_restored(cluster, line, key):
    """Check that a command has the controller form a new cluster from a snapshot with this key. Return its output."""
    old_generation = cluster.generation

    exit_code, output = cluster.run(line)

    assert exit_code == 0, output
    assert not cluster.resizes
    assert cluster.generation == old_generation + 1
    assert restored_snapshot(cluster).key == key
    return output


def restored_snapshot(cluster):
    """Return the snapshot from which the running cluster has formed."""
    return cluster.world.store.claims[cluster.generation].next_snapshot


def report_inspection(cluster, key, **findings):
    """Have the backup function report these findings, but only for the snapshots with this key."""

    def inspect(call):
        inspection = BACKUP_RESPONSES[InspectSnapshot]
        if call.request.snapshot["key"] == key:
            return inspection | findings
        return inspection

    cluster.functions.respond(InspectSnapshot, inspect)
