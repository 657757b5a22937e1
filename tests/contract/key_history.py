"""Calls of ``history`` and ``restore-keys`` for a ``BackedUpMember``."""

import math
import time

from etcd_aws.times import read_selection
from etcd_aws_cluster.repair.function import Repair
from tests.contract.backed_up import text


def repair(cluster, *, changes=False):
    return Repair(
        cluster.client, [cluster.endpoint], math.inf, buckets=(cluster.backups, cluster.changes if changes else None)
    )


def delete(cluster, key):
    return int(cluster.call("/kv/deleterange", key=text(key))["header"]["revision"])


def pages(cluster, prefix, lines=100, **options):
    """Search as an operator would, who always continues with the --at that the last search has printed."""
    found = [repair(cluster, **options).changes(prefix, lines)]
    while at := found[-1]["continue_at"]:
        assert len(found) < 100
        found.append(repair(cluster, **options).changes(prefix, lines, read_selection(at, time.time())))
    return found


def summary(*found):
    kinds = ("deleted", "overwritten", "created")
    changes = [row for page in found for row in page["changes"]]
    return [(*(kind for kind in kinds if row[kind]), *row["examples"]) for row in changes]
