"""Faults for a ``World``: wrong statuses, launches that fail, and a full database."""

import math
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta

import pytest

from etcd_aws_cluster.core.facts.model import EtcdAlarm, InstanceId, MemberStatus
from etcd_aws_cluster.status.function import describe, observe
from lab.local_aws.autoscaling.ports import ApiError, TerminatedAtLaunchError
from tests.support.function_settings import read_settings
from tests.world import POLL_INTERVALS, World, formed

REVISION = 100


def endpoint(world: World, instance_id: InstanceId) -> str:
    """Return the client URL of an instance. Unlike ``World.endpoint``, this works before etcd has started."""
    return f"http://{world.group.instances[instance_id].private_ip}:2379"


def change_status(world: World, instance_id: InstanceId, change: Callable[[MemberStatus], MemberStatus]) -> None:
    """Pass each status of one member through ``change`` before the controller sees it."""
    original_read = world.etcd.read
    changed_endpoint = endpoint(world, instance_id)

    def read_changed(endpoint: str) -> MemberStatus:
        status = original_read(endpoint)
        return change(status) if endpoint == changed_endpoint else status

    world.etcd.read = read_changed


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


def fail_on_volume_key(*_arguments):
    """Stand in for EC2's launch while the key of the volumes is disabled."""
    raise TerminatedAtLaunchError("Client.InvalidKMSKey.InvalidState", "The KMS key provided is in an incorrect state")


class FullDatabase:
    """A cluster with the alarm NOSPACE. As in a full etcd, freed pages count as used until they are recounted.

    Attributes:
        percent: The size of each member's database file, in percent of the quota.
        live_percent: The size that a defragmentation would leave, in percent of the quota.
        memory: More fields of each member's metrics.
        defragmented: The IDs of the members that were defragmented, in that order.
        recounted: The endpoints of the members that have recounted their free pages since the last compaction.
    """

    def __init__(self, percent=(100, 100, 100)):
        self.world = formed()
        self.percent = dict(zip(self.world.cluster().members, percent, strict=True))
        self.live_percent = 100
        self.compactions = 0
        self.compact_revision = -1
        self.keys = 1_000_000
        self.memory = {}
        self.defragmented = []
        self.recounted = []

        etcd = self.world.etcd
        self.alarm = EtcdAlarm(next(iter(self.percent)), "NOSPACE")
        etcd.alarms.add(self.alarm)

        self._original_read = etcd.read
        self._original_read_metrics = etcd.read_metrics
        etcd.read = self._read
        etcd.read_metrics = self._read_metrics
        etcd.defragment = self._defragment
        etcd.recount_free_pages = self.recounted.append

    def compact(self, live_percent, revision=None):
        """Compact the history, so that the live data takes this percentage of the quota."""
        self.compactions += 1
        self.compact_revision = revision or self.compactions
        self.live_percent = live_percent
        self.recounted.clear()

    def status(self):
        """Return what the status function reports."""
        world = self.world
        view = observe(world.etcd, world.group, world.store, world.clock, world.policy)
        return describe(view, read_settings())

    def _read(self, endpoint):
        status = self._original_read(endpoint)
        file_percent = self.percent.get(status.member_id, 0)
        used_percent = min(file_percent, self.live_percent) if endpoint in self.recounted else file_percent
        return replace(
            status, database_bytes=self._bytes(file_percent), used_bytes=self._bytes(used_percent), revision=REVISION
        )

    def _bytes(self, percent):
        return math.ceil(self.world.etcd.quota_bytes * percent / 100) or None

    def _read_metrics(self, endpoint):
        return replace(
            self._original_read_metrics(endpoint),
            compactions=self.compactions,
            compact_revision=self.compact_revision,
            keys=self.keys,
            **self.memory,
        )

    def _defragment(self, endpoint):
        member_id = self._original_read(endpoint).member_id
        self.defragmented.append(member_id)
        assert member_id != self.world.cluster().leader_id
        self.percent[member_id] = self.live_percent
