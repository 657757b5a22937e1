"""Fixtures of the image tests: a machine that simulates an EC2 instance, and the files that it downloads."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from bootstrap_agent.build import build
from tests.images.cloud import Cloud, CloudServer
from tests.images.instance import AGENT_KEY, ALONE, ARCHIVE_KEY, Instance, etcd_archive
from tests.images.machine import Machine, why_not


@pytest.fixture(scope="session")
def artifacts(tmp_path_factory: pytest.TempPathFactory) -> dict[str, bytes]:
    """The agent as it is built, and an archive of etcd."""
    agent = build(tmp_path_factory.mktemp("agent") / "agent.pyz")
    return {ARCHIVE_KEY: etcd_archive("3.5"), AGENT_KEY: agent.read_bytes()}


@pytest.fixture(scope="session")
def requires_machine() -> None:
    """Skip, saying why, where no machine can be booted."""
    if reason := why_not():
        pytest.skip(reason)


@pytest.fixture
def assembled(requires_machine: None, tmp_path: Path) -> Iterator[Callable[..., Machine]]:
    """Make machines."""
    made: list[Machine] = []

    def assemble(**more: Any) -> Machine:
        machine = Machine(tmp_path / f"machine-{len(made)}", **more)
        made.append(machine)
        machine.assemble()
        return machine

    yield assemble
    for machine in made:
        machine.scrap()


@pytest.fixture
def instance(assembled: Callable[..., Machine], artifacts: dict[str, bytes]) -> Iterator[Instance]:
    """An instance that is off and has no user data yet; the record lists it as a new cluster's only member."""
    machine = assembled()
    cloud = Cloud(ssm=[ALONE], objects=dict(artifacts))
    server = CloudServer(cloud, machine.in_its_network)
    yield Instance(machine, cloud, hashlib.sha256(artifacts[ARCHIVE_KEY]).hexdigest())
    server.close()
