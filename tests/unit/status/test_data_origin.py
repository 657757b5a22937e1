"""An empty cluster is never called restored, whatever its record has inherited."""

from dataclasses import replace

import pytest

from etcd_aws_cluster.status.data_origin import has_restarted_empty, recent_recovery, recent_restore_or_start
from tests.support.statuses import observed
from tests.world import formed


@pytest.mark.parametrize(
    ("revision", "is_resumed", "is_recovered", "is_restarted_empty"),
    [
        (6 * 10**12, True, True, False),
        (1000, False, False, True),
        (None, False, True, False),
    ],
    ids=["restored", "empty", "no member responds"],
)
def test_the_revision_shows_where_the_data_is_from(revision, is_resumed, is_recovered, is_restarted_empty):
    now = 1_790_000_000  # the revision clock begins in 2025
    view = replace(observed(formed()), observed_at=now)
    record = replace(view.stored.record, generation=2, created_at=now, restored_at=now, recovered_at=now)
    statuses = tuple(replace(status, revision=revision) for status in view.statuses)
    view = replace(view, statuses=statuses, stored=replace(view.stored, record=record))

    assert bool(recent_restore_or_start(view)) is is_resumed
    assert bool(recent_recovery(view)) is is_recovered
    assert has_restarted_empty(view) is is_restarted_empty


def test_the_first_cluster_of_its_name_has_not_restarted():
    view = observed(formed())
    record = replace(view.stored.record, generation=1, created_at=1_790_000_000)
    assert not has_restarted_empty(replace(view, stored=replace(view.stored, record=record)))
