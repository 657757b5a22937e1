"""Calls the repair function for a ``BackedUpMember``, as ``history`` and ``restore-keys`` do."""

import math
import time

from etcd_aws.times import read_selection
from etcd_aws_cluster.repair.function import Repair


def repair(cluster, *, changes=False):
    """Return the repair function. With ``changes``, it can read the continuous backup too."""
    change_bucket = cluster.changes if changes else None
    return Repair(cluster.client, [cluster.endpoint], math.inf, buckets=(cluster.backups, change_bucket))


def search_pages(cluster, prefix, lines=100, **options):
    """Return all pages of a search. Like an operator, continue with the ``--at`` that the previous page names."""
    pages = [repair(cluster, **options).changes(prefix, lines)]
    while continue_at := pages[-1]["continue_at"]:
        assert len(pages) < 100, "the search does not end"
        selection = read_selection(continue_at, time.time())
        pages.append(repair(cluster, **options).changes(prefix, lines, selection))
    return pages


def summary(*pages):
    """Return a tuple for each row of the pages: its kinds of changes, followed by its example keys."""
    summaries = []
    for page in pages:
        for row in page["changes"]:
            kinds = [kind for kind in ("deleted", "overwritten", "created") if row[kind]]
            summaries.append((*kinds, *row["examples"]))
    return summaries
