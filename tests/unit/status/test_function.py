"""What the status function reports. tests/unit/command/commands/test_status.py shows how the command prints it."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from etcd_aws_cluster.status import function
from etcd_aws_cluster.status.function import (
    find_overdue,
)
from tests.fakes.fake_clock import FakeClock
from tests.support.function_settings import read_settings
from tests.support.statuses import hang, observed, status
from tests.world import formed


def test_an_election_is_not_shown_as_a_lost_quorum() -> None:
    world = formed()
    leader = world.cluster().leader_id
    world.etcd.lead(world.cluster(), None)
    world.clock.on_advance = lambda: world.etcd.lead(world.cluster(), leader)
    assert status(world)["well"]


def test_five_voters_are_not_healthy_if_one_is_unresponsive() -> None:
    world = formed(5)
    hang(world, world.group.in_service()[0])
    found = status(world)
    assert (found["failure_tolerance"], found["well"], found["alarms"]) == (1, False, [])


@pytest.mark.parametrize(
    ("hours", "since_it_formed", "expected"),
    [(2, 9, []), (4, 9, ["BackupOverdue"]), (12, 1, []), (None, 9, ["BackupOverdue"])],
)
def test_a_backup_is_overdue_after_three_intervals_but_not_after_a_night(
    hours: int | None, since_it_formed: int, expected: list[str]
) -> None:
    world = formed()
    view = observed(world)
    record = view.stored.record
    assert record
    created_at = int(view.observed_at) - since_it_formed * 3600
    view = replace(view, stored=replace(view.stored, record=replace(record, created_at=created_at)))
    taken = datetime.fromtimestamp(view.observed_at - hours * 3600, UTC).isoformat() if hours else None
    settings = read_settings(backup_overdue_s=3 * 3600)
    assert [*find_overdue(view, settings, None, {"time": taken, "unchanged_until": None, "error": ""})] == expected
    assert [*find_overdue(view, settings, None, {"time": None, "unchanged_until": None, "error": "AccessDenied"})] == []


@pytest.mark.parametrize(("lacks_credentials", "reported"), [(False, "first"), (True, "second")])
def test_the_cluster_is_observed_again_only_if_credentials_were_missing(monkeypatch, lacks_credentials, reported):
    """The function does not take its own lack of credentials for a lost quorum at once."""
    views = ["first", "second"]
    closed = []
    monkeypatch.setattr(function, "observe", lambda *_: views.pop(0))
    etcd = SimpleNamespace(lacks_credentials=lacks_credentials, close=lambda: closed.append(True))

    assert function.observe_with_credentials(etcd, None, None, FakeClock(0), None) == reported
    assert bool(closed) == lacks_credentials
