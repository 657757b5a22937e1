"""During a partial failure, the status and the alarms agree with what clients experience.

tests/contract/test_partial_failures.py checks that the fake etcd reacts to these faults as real etcd does.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterator, Sequence
from datetime import UTC, datetime
from functools import partial
from statistics import mean

import pytest

from etcd_aws_cluster.api.alarms import ALARMS
from etcd_aws_cluster.api.metrics import Metric
from lab.truth import denies_writes, names_member
from tests.fakes.etcd_hosts import CONTROLLER
from tests.infra.incident import Incident, Minute
from tests.infra.stacks import HTTPS, synthesize

SETTINGS = HTTPS | {"etcd:continuous_backup": True, "etcd:auth": True, "etcd:etcd_version": "3.7"}
MINUTES = 16
_COMMAND = re.compile(r"\b(etcd-aws|etcdctl) [a-z]")


def slow_disk(incident, member, *, sync_s):
    incident.world.etcd.slow_disk(member, sync_s)


def flap(incident, member, *, down_s, up_s):
    incident.world.flap(member, down_s=down_s, up_s=up_s)


def cut_from_leader(incident, member):
    world = incident.world
    world.etcd.cut(world.zone(member), world.zone(world.leader()))


def cut_from_controller(incident, member):
    incident.world.etcd.cut(incident.world.zone(member), CONTROLLER)


def exhaust_connections(incident, member):
    incident.world.etcd.exhaust_connections(member)


def storm_of_logins(incident, member):
    incident.gateway.login_queue_s[member] = 10


def fill_volume(incident, member):
    incident.world.etcd.fill_volume(member)


FAULTS: dict[str, tuple[Callable[[Incident, str], None], Sequence[str]]] = {
    "slow disk": (partial(slow_disk, sync_s=0.2), ["leader", "follower", "all"]),
    "very slow disk": (partial(slow_disk, sync_s=0.8), ["leader", "follower", "all"]),
    "disk that barely works": (partial(slow_disk, sync_s=4), ["follower", "all"]),
    "hanging disk": (partial(slow_disk, sync_s=math.inf), ["leader", "follower", "all"]),
    "mostly down": (partial(flap, down_s=100, up_s=10), ["follower", "all"]),
    "down for half of the time": (partial(flap, down_s=40, up_s=30), ["follower", "all"]),
    "cut from the leader": (cut_from_leader, ["follower"]),
    "cut from the controller": (cut_from_controller, ["leader", "follower", "all"]),
    "exhausted connections": (exhaust_connections, ["leader", "all"]),
    "storm of logins": (storm_of_logins, ["leader", "all"]),
    "full volume": (fill_volume, ["leader", "all"]),
}
"""What each fault does to one member, and the members to try it on."""


@pytest.fixture(scope="module")
def template():
    return synthesize(SETTINGS)


@pytest.fixture
def incident(template):
    with Incident(template, datetime(2027, 1, 4, 18, 1, tzinfo=UTC)) as incident:
        incident.deploy()
        incident.live(2)
        yield incident


def begin(incident: Incident, fault: str, target: str) -> set[str]:
    """Begin a fault, and return the members at fault."""
    world = incident.world
    members = {"leader": [world.leader()], "follower": world.followers()[:1], "all": sorted(world.voters())}[target]
    inject, _ = FAULTS[fault]
    for member in members:
        inject(incident, member)
    return set(members)


def missing_pages(minutes: Sequence[Minute]) -> Iterator[str]:
    """A page fires if no client could write for three minutes, or for most of a quarter of an hour."""
    for end in range(3, len(minutes) + 1):
        last_three = minutes[end - 3 : end]
        if all(minute.outage_share == 1 for minute in last_three) and not last_three[-1].pages:
            yield "no page after three minutes without writes"

    for end in range(15, len(minutes) + 1):
        quarter = minutes[end - 15 : end]
        if mean(minute.outage_share for minute in quarter) > 0.5 and not any(minute.pages for minute in quarter):
            yield "no page although writes failed for most of a quarter of an hour"


def false_claims(minutes: Sequence[Minute]) -> Iterator[str]:
    """While clients can write, nothing says that they cannot."""
    for minute in minutes:
        texts = [minute.status] if minute.can_write else []
        if minute.outage_share == 0:
            texts += [minute.log, *(ALARMS[name].notice for name in minute.alarms)]
        for claim in filter(denies_writes, "\n".join(texts).splitlines()):
            yield f"clients could write, but: {claim}"


def wrong_names(minutes: Sequence[Minute], members: set[str], at_fault: set[str]) -> Iterator[str]:
    """Within five minutes, a status names the members at fault, and no other."""
    named = [{member for member in members if names_member(minute.status, member)} for minute in minutes[:5]]
    if at_fault not in named:
        yield "the status does not single out the members at fault"


def missing_commands(minutes: Sequence[Minute]) -> Iterator[str]:
    """A status that is not healthy has a command to run."""
    for minute in minutes:
        if "is healthy" not in minute.status.partition("\n")[0] and not _COMMAND.search(minute.status):
            yield "the status has no command to run"


@pytest.mark.parametrize(
    ("fault", "target"), [(fault, target) for fault, (_, targets) in FAULTS.items() for target in targets]
)
def test_the_status_and_the_alarms_agree_with_what_clients_experience(incident, fault, target):
    members = incident.world.voters()
    at_fault = begin(incident, fault, target)

    minutes = incident.record(MINUTES)

    print(*(minute.status for minute in minutes[:5]), sep="\n")  # noqa: T201 - pytest shows it after a failure
    assert not {
        *missing_pages(minutes),
        *false_claims(minutes),
        *wrong_names(minutes, members, at_fault),
        *missing_commands(minutes),
    }


@pytest.mark.parametrize("fault", ["disk that barely works", "cut from the controller", "exhausted connections"])
def test_a_quorum_that_cannot_be_confirmed_pages_although_clients_can_write(incident, fault):
    begin(incident, fault, "all")

    *_, minute = incident.record(3)

    assert (minute.outage_share, minute.pages) == (0, {"QuorumLost"})
    assert "NO QUORUM CONFIRMED" in minute.status


@pytest.mark.parametrize(
    ("fault", "has_root_certificate"),
    [("very slow disk", True), ("very slow disk", False), ("storm of logins", True)],
)
def test_a_slow_cluster_pages_nobody_keeps_its_members_and_is_backed_up(incident, fault, has_root_certificate):
    incident.gateway.has_root_certificate = has_root_certificate
    members = begin(incident, fault, "all")
    began = incident.now
    incident.world.write()

    minutes = incident.record(MINUTES)

    assert not any(minute.pages for minute in minutes)
    assert incident.world.voters() == members
    assert [time for time, _ in incident.points[Metric.BACKUP_SIZE] if time > began], "a snapshot was taken"
    assert {value for time, value in incident.points[Metric.CHANGES_STORED] if time > began} == {1}


@pytest.mark.parametrize(("sync_s", "alarms"), [(0.01, set()), (0.08, {"SlowDisk"})], ids=["gp3", "slow"])
def test_slow_disk_fires_long_before_writes_take_half_a_second(incident, sync_s, alarms):
    for member in incident.world.voters():
        incident.world.etcd.slow_disk(member, sync_s)

    *_, minute = incident.record(MINUTES)

    assert incident.world.etcd.write_s(incident.world.leader()) < 0.15
    assert minute.alarms == alarms
    assert incident.gateway.certificate_uses == 0, "a cluster whose logins succeed needs no root certificate"
