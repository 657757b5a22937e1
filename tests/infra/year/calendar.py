"""Decides when each event happens, and runs the year."""

import re
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from random import Random
from typing import NamedTuple

from etcd_aws_cdk.settings.recommended import NEW_CLUSTER, PRODUCTION
from etcd_aws_cdk.settings.rules import read_settings
from tests.infra.monitored import DAY_S
from tests.support.templates import HTTPS, properties_of, synthesize

from . import events
from .cluster import LongRunningCluster
from .report import YearReport

SEED = 1
DAYS = 365
START = datetime(2027, 1, 11, 10, 1, tzinfo=UTC)
RECOMMENDED = {
    **NEW_CLUSTER,
    **PRODUCTION,
    "alarm_email": "on-call@example.com",
    "maintenance_window": "Sun 03:00",
    "nat_gateways": 3,
}
"""What ``etcd-aws init`` writes for production, if the user accepts all its recommendations."""


class CalendarEvent(NamedTuple):
    """Something that happens at a time, or as soon as the previous event is over."""

    time: datetime
    happen: Callable[[LongRunningCluster], None]


def start_cluster(random: Random, **changed_settings: object) -> LongRunningCluster:
    """Deploy a cluster with the recommended settings."""
    context = HTTPS | {f"etcd:{name}": value for name, value in (RECOMMENDED | changed_settings).items()}
    cluster = LongRunningCluster(synthesize(context), read_settings(context), START, random)
    cluster.etcd_released_at = cluster.now - events.ETCD_RELEASE_AGE_DAYS * DAY_S
    return cluster


def simulate(*, seed: int = SEED) -> YearReport:
    """Run the year. The same seed gives the same report."""
    random = Random(seed)  # noqa: S311 - not for security
    with start_cluster(random) as cluster:
        calendar = [*_faults(random), *_routine(), *_maintenance_windows(cluster.template)]
        for event in sorted(calendar, key=lambda event: event.time):
            cluster.wait_until(event.time.timestamp())
            event.happen(cluster)

        cluster.wait_until((START + timedelta(days=DAYS)).timestamp())
        cluster.try_restore()
        return cluster.report


def _faults(random: Random) -> Iterator[CalendarEvent]:
    """Yield six lost hosts and three other faults, each on a day of its own."""

    def on_any_host(fault):
        return lambda cluster: fault(cluster, random.choice(cluster.world.group.in_service()))

    lost_hosts = map(on_any_host, 2 * [events.terminate_host, events.break_hardware, events.hang_host])
    faults = [*lost_hosts, events.fail_aws_apis, events.lose_zone, events.slow_down_disk]
    for fault, day in zip(faults, random.sample(range(1, DAYS - 1), len(faults)), strict=True):
        time = START + timedelta(days=day, minutes=random.randrange(24 * 60))
        # The functions must have run a minute before the fault, and not hours before it.
        yield CalendarEvent(time, lambda cluster: cluster.run_minutes(1))
        yield CalendarEvent(time, fault)


def _routine() -> Iterator[CalendarEvent]:
    """Yield a new image each month, and a look at the open tickets each day."""
    for day in range(1, DAYS):
        time = START + timedelta(days=day)
        if time.day == 1:
            yield CalendarEvent(time, events.publish_image)
        yield CalendarEvent(time, events.work_on_tickets)


def _maintenance_windows(template) -> Iterator[CalendarEvent]:
    for schedule in properties_of(template, "AWS::Scheduler::Schedule").values():
        expression = schedule["ScheduleExpression"]
        minute, hour, weekdays = re.fullmatch(r"cron\((\d+) (\d+) \? \* (\S+) \*\)", expression).groups()
        for day in range(1, DAYS):
            time = START.replace(hour=int(hour), minute=int(minute)) + timedelta(days=day)
            if f"{time:%a}".upper() in weekdays:
                yield CalendarEvent(time, events.open_maintenance_window)
