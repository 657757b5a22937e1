"""Makes the members of a ``World`` report trouble."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta

import pytest

from etcd_aws_cluster.core.facts.model import EtcdAlarm, InstanceId, MemberStatus
from etcd_aws_cluster.status.function import describe, observe
from lab.local_aws.autoscaling.ports import ApiError
from tests.support.function_settings import read
from tests.world import POLL_INTERVALS, World, formed

REVISION = 100


def endpoint(world: World, instance_id: InstanceId) -> str:
    return f"http://{world.group.instances[instance_id].private_ip}:2379"


def answer(world: World, instance_id: InstanceId, changed: Callable[[MemberStatus], MemberStatus]) -> None:
    """Have one member answer something else than it would."""
    read, there = world.etcd.read, endpoint(world, instance_id)
    world.etcd.read = lambda endpoint: changed(read(endpoint)) if endpoint == there else read(endpoint)  # type: ignore[method-assign]


def poll_every(monkeypatch: pytest.MonkeyPatch, seconds: float) -> None:
    """Let a run observe only this often. During a fault that lasts much longer, more observations only cost time."""
    delay = timedelta(seconds=seconds)
    monkeypatch.setattr("tests.world.POLL_INTERVALS", POLL_INTERVALS._replace(min_delay=delay, max_delay=delay))


def refuse_launches(world, *, quota=0):
    """Let a launch succeed only while fewer instances run than the quota allows."""
    launch = world.group.instances.launch

    def launch_within_quota(*arguments):
        if sum(instance.is_up for instance in world.group.instances.values()) >= quota:
            raise ApiError("VcpuLimitExceeded", "You have requested more vCPU capacity than your limit allows.")
        return launch(*arguments)

    world.group.instances.launch = launch_within_quota


class Full:
    """A cluster with NOSPACE. As in a full etcd, freed pages count as used until they are recounted."""

    def __init__(self, percent=(100, 100, 100)):
        self.world = world = formed()
        self.percent = dict(zip(world.cluster().members, percent, strict=True))
        self.live_percent, self.compactions, self.compact_revision = 100, 0, -1
        self.keys = 1_000_000
        self.memory = {}
        self.defragmented, self.recounted = [], []
        self.alarm = EtcdAlarm(next(iter(self.percent)), "NOSPACE")
        world.etcd.alarms.add(self.alarm)
        read, read_metrics = world.etcd.read, world.etcd.read_metrics

        def sized(endpoint):
            status = read(endpoint)
            file_percent = self.percent.get(status.member_id, 0)
            used_percent = min(file_percent, self.live_percent) if endpoint in self.recounted else file_percent
            size, used = (-(-world.etcd.quota_bytes * share // 100) for share in (file_percent, used_percent))
            return replace(status, database_bytes=size or None, used_bytes=used or None, revision=REVISION)

        def counted(endpoint):
            counts = {"compactions": self.compactions, "compact_revision": self.compact_revision, "keys": self.keys}
            return replace(read_metrics(endpoint), **counts, **self.memory)

        def defragment(endpoint):
            self.defragmented.append(member := read(endpoint).member_id)
            assert member != world.cluster().leader_id
            self.percent[member] = self.live_percent

        world.etcd.read, world.etcd.read_metrics, world.etcd.defragment = sized, counted, defragment
        world.etcd.recount_free_pages = self.recounted.append

    def status(self):
        world = self.world
        return describe(observe(world.etcd, world.group, world.store, world.clock, world.policy), read())

    def compact(self, leaving, revision=None):
        self.compactions += 1
        self.compact_revision = revision or self.compactions
        self.live_percent = leaving
        self.recounted.clear()


def compared(size: int = 3) -> World:
    """Return a cluster whose members have compared their data."""
    world = formed(size)
    world.live(minutes=4)
    assert world.store.record
    assert len(world.store.record.matching_lineages) == size
    return world
