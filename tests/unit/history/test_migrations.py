"""Which changes form one row for ``restore-keys --prune``."""

import pytest

from etcd_aws_cluster.history.events import Event, Kind
from etcd_aws_cluster.history.migrations import folder_of, migration_runs

KINDS = {"+": Kind.CREATED, "-": Kind.DELETED, "=": Kind.OVERWRITTEN}


def events_of(history):
    """Each word is a request, such as ``+v2/a,-a``. Another application writes between them."""
    return [
        Event(2 * number, b"/shop/" + change[1:].encode(), KINDS[change[0]])
        for number, request in enumerate(history.split(), start=1)
        for change in request.split(",")
    ]


@pytest.mark.parametrize(
    "rows",
    [
        ["+orders/1 +orders/2", "+v2/a +v2/b"],
        ["+orders/1", "+v2/a -a +v2/b -b +v2/c -c"],
        ["+orders/1", "-a +v2/a -b +v2/b"],
        ["+a +b", "+a.v2 -a +b.v2 -b"],
        ["=a", "+v2/a,-a +v2/b,-b"],
        ["+orders/1", "-a"],
        ["+job", "-job", "+job", "-job"],
        ["-a,-b", "-c,-d"],
    ],
    ids=str,
)
def test_a_migration_is_one_row_apart_from_the_applications_changes(rows):
    found = migration_runs(events_of(" ".join(rows)), b"/shop/")

    assert [(run.last - run.first) // 2 + 1 for run in found] == [len(row.split()) for row in rows]


@pytest.mark.parametrize(
    ("key", "prefix", "folder"),
    [(b"/shop/v2/a/b", b"/shop/", b"/shop/v2/"), (b"/shop/a", b"/shop/", b"/shop/"), (b"a:b:c/d", b"a:", b"a:b:")],
)
def test_a_folder_ends_with_the_prefixs_separator(key, prefix, folder):
    assert folder_of(key, prefix) == folder
