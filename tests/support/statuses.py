"""The status of a ``World``, as the function returns it and as the command prints it."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from etcd_aws.client.status import parse_status
from etcd_aws.commands.status import show, show_status
from etcd_aws_cluster.core.facts.model import InstanceId
from etcd_aws_cluster.core.observation.view import View
from etcd_aws_cluster.status.function import describe, observe
from tests.support.function_settings import read
from tests.world import World

BACKUP = {"time": "2023-11-14T21:04:00+00:00", "bytes": 312_000_000, "error": ""}


def oldest_status(**changes: object) -> dict[str, Any]:
    """Return the status of a healthy cluster, with only the keys that every release reports, and these changes."""
    plan = {"decision": "Settled", "action": None, "reason": "NOTHING_TO_DO", "because": "nothing to do", "detail": ""}
    counts = {"voters": 3, "healthy_voters": 3, "failure_tolerance": 1}
    rest = {"alarms": [], "instances": [], "members": [], "paused": None, "users": False, "backup": None}
    return {"cluster": "orders", "observed_at": BACKUP["time"], "well": True, "plan": plan} | counts | rest | changes


def observed(world: World) -> View:
    """Observe the world, whose etcd does not know about disks and certificates."""
    view = observe(world.etcd, world.group, world.store, world.clock, world.policy)
    ends = view.observed_at + 5e5
    statuses = (
        replace(s, database_bytes=312_000_000, used_bytes=280_000_000, certificate_ends_at=ends) if s.cluster_id else s
        for s in view.statuses
    )
    return replace(view, statuses=tuple(statuses))


def status(world: World, **settings: object) -> dict[str, Any]:
    """Return the function's answer."""
    return {**describe(observed(world), read(**settings)), "backup": BACKUP}


def hang(world: World, *instances: InstanceId) -> None:
    for instance in instances:
        world.etcd.hang(f"http://{world.group.instances[instance].private_ip}:2379")


def printed(capsys: pytest.CaptureFixture[str], status: dict[str, Any]) -> str:
    show(show_status(parse_status(status)))
    return "\n".join(line.rstrip() for line in capsys.readouterr().out.splitlines() if not line.startswith("Versions:"))
