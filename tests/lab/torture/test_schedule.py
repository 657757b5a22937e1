"""Which faults a seed produces, and which combinations a cluster must survive."""

from collections import Counter

import pytest

from lab.settings import PRODUCTION
from lab.torture.faults import NEW_CLUSTER, RESTORES, Fault, Kind, Variant
from lab.torture.ground import SETTINGS
from lab.torture.schedule import PHASE_S, Schedule, is_survivable

MANY = [Schedule.of(seed) for seed in range(1, 601)]


def survivable(size: int, *faults: Fault, from_formation: bool = False) -> bool:
    return is_survivable(size, faults, from_formation=from_formation)


def lost(at_s: float, *ranks: int) -> Fault:
    kind = Kind.HOST_LOST if len(ranks) == 1 else Kind.TWO_HOSTS_LOST
    return Fault(kind=kind, at_s=at_s, ranks=ranks, what="terminated")


def frozen(at_s: float, lasts_s: float) -> Fault:
    return Fault(kind=Kind.ETCD_FROZEN, at_s=at_s, ranks=(0,), lasts_s=lasts_s)


def test_the_same_seed_is_the_same_schedule() -> None:
    assert [Schedule.of(seed) for seed in range(1, 50)] == MANY[:49]
    assert len({schedule.faults for schedule in MANY}) == len(MANY)


def test_the_schedule_of_a_seed_does_not_change_between_commits() -> None:
    # If you change how faults are drawn, the seed in an earlier failure report no longer reproduces that failure.
    assert str(Schedule.of(17)) == SEED_17


def test_sizes_and_rare_cases_are_drawn_with_the_intended_frequency() -> None:
    sizes = Counter(schedule.size for schedule in MANY)
    assert set(sizes) == {3, 5}
    assert 0.25 < sizes[5] / len(MANY) < 0.42
    assert 0.02 < sum(schedule.loses_majority for schedule in MANY) / len(MANY) < 0.07
    assert sum(schedule.from_formation for schedule in MANY) > len(MANY) / 6


def test_every_kind_is_drawn_often() -> None:
    drawn = Counter(kind for schedule in MANY[:200] for kind in {fault.kind for fault in schedule.faults})
    assert set(drawn) == set(Kind)
    assert min(drawn.values()) >= 3, drawn


EVENTS = [Kind.STOPPED, Kind.STANDBY, Kind.PROTECTED, Kind.PAUSED, Kind.ZONE_UNREACHABLE, Kind.ZONE_LOST]
EVENTS += [Kind.CORRUPTED, Kind.RESTORED, Kind.ALL_HOSTS_LOST]
FIRST = MANY[:30]


@pytest.mark.parametrize("kind", EVENTS)
def test_the_first_30_seeds_have_each_event_twice_beside_other_faults(kind):
    faults = set(Kind) - set(EVENTS)
    assert sum(schedule.has(kind) and schedule.has(*faults) for schedule in FIRST) >= 2


def test_the_first_30_seeds_have_each_way_to_restore_and_to_corrupt():
    drawn = Counter(fault.what for schedule in FIRST for fault in schedule.faults)
    assert min(drawn[each] for each in (Variant.LATEST, Variant.SNAPSHOT, Variant.DETECTED, Variant.UNDETECTED)) >= 2
    assert min(drawn[Variant.TIME], drawn[Variant.REVISION]) >= 1
    assert {schedule.continuous_backup for schedule in FIRST if schedule.has(Kind.RESTORED)} == {False, True}
    assert sum(schedule.continuous_backup for schedule in FIRST) >= 2
    stopped = [[f.kind for f in each.faults if f.kind in {Kind.CORRUPTED, Kind.STOPPED}] for each in FIRST]
    assert stopped.count([Kind.CORRUPTED, Kind.STOPPED]) >= 2


def test_events_are_drawn_with_what_they_need():
    for schedule in MANY:
        variants = {fault.what for fault in schedule.faults}
        assert schedule.continuous_backup or not variants & {Variant.TIME, Variant.REVISION}, schedule
        assert schedule.has(Kind.STOPPED) or Variant.UNDETECTED not in variants, schedule
        assert not (schedule.from_formation and schedule.has(Kind.CORRUPTED, *RESTORES)), schedule
        assert sum(fault.kind in NEW_CLUSTER for fault in schedule.faults) <= 1, schedule
        if schedule.has(Kind.CLOCK_STEPPED):
            assert not schedule.continuous_backup, schedule
            assert not schedule.has(*NEW_CLUSTER), schedule


def test_only_a_wrong_clock_and_some_restores_run_without_the_production_settings():
    assert PRODUCTION.items() <= SETTINGS.items()
    for schedule in MANY:
        if schedule.has(Kind.CLOCK_STEPPED):
            assert schedule.settings == "production settings without TLS and continuous backup"
        elif schedule.has(*RESTORES):
            assert schedule.settings in {"production settings", "production settings without continuous backup"}
        else:
            assert schedule.settings == "production settings"


def test_faults_are_sorted_and_have_valid_times_and_targets() -> None:
    for schedule in MANY:
        faults = schedule.faults
        assert 1 <= len(faults) <= 14, schedule
        assert list(faults) == sorted(faults, key=lambda fault: fault.at_s), schedule
        for fault in faults:
            assert 0 <= fault.at_s <= PHASE_S, schedule
            assert all(0 <= rank < schedule.size for rank in fault.ranks), schedule
            assert len(set(fault.ranks)) == len(fault.ranks), schedule


def test_every_schedule_is_survivable_unless_it_loses_the_majority_on_purpose() -> None:
    for schedule in MANY:
        if schedule.loses_majority:
            assert schedule.faults[-1].kind is Kind.MAJORITY_LOST
            assert len(schedule.faults[-1].ranks) == schedule.size // 2 + 1
        else:
            assert is_survivable(schedule.size, schedule.faults, from_formation=schedule.from_formation), schedule


def test_no_more_than_a_minority_is_destroyed() -> None:
    assert survivable(3, lost(1, 0))
    assert not survivable(3, lost(1, 0), lost(9, 1))
    assert survivable(5, lost(1, 0, 1))
    assert not survivable(5, lost(1, 0, 1), lost(9, 2))


def test_a_group_that_shrinks_is_judged_by_its_smallest_size() -> None:
    smaller = Fault(kind=Kind.SCALED, at_s=3, count=3)
    assert not survivable(5, lost(1, 0, 1), smaller)
    assert survivable(5, lost(1, 0), smaller)


def test_a_voter_that_may_be_missing_counts_if_a_host_is_destroyed_later() -> None:
    assert not survivable(3, frozen(1, 9), lost(8, 1))
    assert survivable(3, lost(1, 1), frozen(2, 9))
    assert survivable(3, frozen(1, 2), lost(8, 1))
    assert survivable(5, frozen(1, 9), lost(8, 1))
    assert not survivable(5, frozen(1, 9), lost(8, 1, 2))


def test_several_short_outages_count_as_one_long_outage() -> None:
    assert not survivable(3, frozen(1, 2), frozen(3, 2), lost(8, 1))


def test_every_outage_counts_as_long_if_the_clock_steps() -> None:
    step = Fault(kind=Kind.CLOCK_STEPPED, at_s=2, seconds=3600, lasts_s=3)
    assert not survivable(3, frozen(1, 1), step, lost(8, 1))
    assert not survivable(3, Fault(kind=Kind.TERMINATED, at_s=1, ranks=(0,)), step, lost(8, 1))


def test_two_voters_that_cannot_reach_each_other_need_the_third() -> None:
    link = Fault(kind=Kind.LINK_LOST, at_s=9, ranks=(0, 1))
    assert not survivable(3, lost(1, 2), link)
    assert survivable(5, lost(1, 2), link)


def test_an_initial_member_that_never_starts_counts_as_destroyed() -> None:
    never = Fault(kind=Kind.HOST_NEVER_STARTS, at_s=0.0, count=1)
    assert not survivable(3, never, lost(8, 1), from_formation=True)
    assert survivable(3, never, lost(8, 1), from_formation=False)


def test_a_lost_zone_counts_with_all_voters_that_it_can_have():
    zone = Fault(kind=Kind.ZONE_LOST, at_s=5, zone=1, lasts_s=9, what="running")
    assert survivable(3, zone)
    assert survivable(5, zone)
    assert not survivable(5, zone, lost(8, 1))
    assert not survivable(3, Fault(kind=Kind.REFRESHED, at_s=1), zone)  # two of four voters can share a zone
    assert survivable(3, zone, Fault(kind=Kind.REFRESHED, at_s=6))


def test_the_voters_of_an_unreachable_zone_may_be_missing():
    assert not survivable(5, Fault(kind=Kind.ZONE_UNREACHABLE, at_s=1, zone=1, lasts_s=9), lost(8, 1))
    assert survivable(5, Fault(kind=Kind.ZONE_UNREACHABLE, at_s=1, zone=1, lasts_s=2), lost(8, 1))


def test_nothing_may_copy_the_data_of_a_corrupt_member():
    corrupt = Fault(kind=Kind.CORRUPTED, at_s=3, ranks=(0,), what=Variant.DETECTED)
    assert survivable(3, corrupt, frozen(1, 2))
    assert survivable(3, corrupt, Fault(kind=Kind.STOPPED, at_s=5))
    for copies in (
        lost(8, 1),
        frozen(8, 9),
        Fault(kind=Kind.REFRESHED, at_s=1),
        Fault(kind=Kind.STOPPED, at_s=5, lasts_s=1),
        Fault(kind=Kind.RESTORED, at_s=5, what=Variant.LATEST),
    ):
        assert not survivable(5, corrupt, copies), copies


def test_a_host_that_never_starts_can_be_an_initial_member_after_size_0_or_a_restore():
    never = Fault(kind=Kind.HOST_NEVER_STARTS, at_s=2, count=1)
    for kind in NEW_CLUSTER:
        assert not survivable(3, never, Fault(kind=kind, at_s=3), lost(8, 1))


def test_a_voter_may_be_missing_during_a_standby_without_a_replacement():
    for what, expected in ((Variant.REPLACED, True), (Variant.NOT_REPLACED, False)):
        assert survivable(3, Fault(kind=Kind.STANDBY, at_s=1, ranks=(0,), lasts_s=9, what=what), lost(8, 1)) is expected


SEED_17 = """\
seed 17: size 3, production settings
  first, partition: two followers
  0.7: events lost x1
  0.8: AWS reply lost autoscaling:RecordLifecycleActionHeartbeat InternalFailure x3 after its effect
  1.4: AWS reply lost ssm:PutParameter InternalFailure x2 after its effect
  6.8: zone unreachable #1 for 9.3 s
  9: instance refresh
  9.5: network split #1 for 9.1 s
"""
