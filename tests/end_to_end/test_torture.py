"""A few schedules of `make torture` (docs/contributing/lab.md#torture-runs), in one lab."""

from collections.abc import Iterator
from dataclasses import replace

import pytest

from lab.torture.commands.ground import CommandGround
from lab.torture.commands.plan import QUESTION, Action, Incident, IncidentKind, Plan, Round, Step
from lab.torture.faults import Fault, Kind, Variant
from lab.torture.ground import Ground
from lab.torture.schedule import Schedule

pytestmark = [pytest.mark.end_to_end, pytest.mark.real_etcd, pytest.mark.timeout(900)]

# No schedule kills and restarts etcd: a machine may have only Debian's older release, which may not survive that.
SCHEDULES = {
    "the majority is lost": (
        Fault(kind=Kind.AWS_DELAYS, at_s=0.2, what="autoscaling:SetInstanceHealth", seconds=1.3, count=2),
        Fault(kind=Kind.MAJORITY_LOST, at_s=5, ranks=(1, 2), what="impaired"),
    ),
    "the group grows while two members cannot reach each other": (
        Fault(kind=Kind.LINK_LOST, at_s=0.5, ranks=(2, 1)),
        Fault(kind=Kind.SCALED, at_s=1, count=5),
    ),
    "a host is replaced while the record cannot be written": (
        Fault(kind=Kind.WRITES_REFUSED, at_s=0.5, what="ssm:PutParameter", lasts_s=80),
        Fault(kind=Kind.HOST_LOST, at_s=1, ranks=(0,), what="terminated"),
    ),
}


def test_operator_torture_finds_no_false_claim_and_no_lost_write(tmp_path):
    restore = Step(Action.RESTORE_NEWEST, is_interactive=True)
    repair = Round((restore,), incident=Incident(IncidentKind.QUORUM_REPAIR, QUESTION))
    with CommandGround(tmp_path / "lab") as commands:
        result = commands.run(replace(Plan.of(4), rounds=(repair,)))

    assert result.problems == []
    assert result.writes > 0


@pytest.fixture(scope="module")
def ground(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Ground]:
    with Ground(tmp_path_factory.mktemp("torture") / "lab") as made:
        yield made


@pytest.mark.parametrize("faults", SCHEDULES.values(), ids=SCHEDULES)
def test_a_cluster_survives(ground: Ground, faults: tuple[Fault, ...]) -> None:
    schedule = Schedule(seed=0, size=3, from_formation=False, faults=faults, retains=False)
    result = ground.run(schedule, write_pause_s=0.2)  # at their usual speed, the clients take a processor
    assert result.problems == []
    assert result.writes > 0
    assert ground.refused() == []


def test_a_restore_to_a_revision_beside_other_events_loses_only_later_writes(ground):
    faults = (
        Fault(kind=Kind.PAUSED, at_s=0.1, lasts_s=1),
        Fault(kind=Kind.ZONE_UNREACHABLE, at_s=0.2, zone=1, lasts_s=1),
        Fault(kind=Kind.RESTORED, at_s=2, what=Variant.REVISION),
    )
    schedule = Schedule(seed=2, size=3, from_formation=False, faults=faults)
    result = ground.run(schedule, write_pause_s=0.2)
    assert result.problems == []
    assert result.writes > result.rolled_back
    assert result.verified > 0
    assert ground.refused() == []
