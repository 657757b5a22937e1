"""Fixtures that run a test against the fake etcd and against real etcd of each version."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from tests.contract.worlds import Cluster, World, Worlds
from tests.support.real_etcd import V3


@pytest.fixture(scope="module")
def worlds(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Worlds]:
    worlds = Worlds(tmp_path_factory)
    yield worlds
    worlds.close()


def _real(case: str, name: str) -> Any:
    return pytest.param(case, id=name, marks=pytest.mark.real_etcd)


_V3 = [pytest.param("fake 3.5.1", id="fake-3"), *[_real(f"v3 {v}", f"v3-etcd-{v}") for v in V3]]
_V2 = [pytest.param("fake-v2 3.5.1", id="fake-v2"), _real("v2 3.4", "v2-etcd-3.4")]
_ETCD_2 = [pytest.param("fake 2.3.8", id="fake-2"), _real("v3 2.3", "etcd-2.3")]
"""etcd 2.3. The client detects that it has only the v2 API."""


def _clusters(*cases: Any) -> Any:
    """Return a fixture: a healthy cluster of three, which is restored after each test."""

    @pytest.fixture(params=cases)
    def cluster(request: pytest.FixtureRequest, worlds: Worlds) -> Iterator[Cluster]:
        shared = worlds.shared(request.param)
        yield shared
        shared.restore()

    return cluster


def _hosts(*cases: Any) -> Any:
    """Return a fixture: hosts for clusters that a test breaks."""

    @pytest.fixture(params=cases)
    def world(request: pytest.FixtureRequest, worlds: Worlds) -> Iterator[World]:
        world = worlds.world(request.param)
        yield world
        world.close()

    return world


cluster = _clusters(*_V3)
v2_cluster = _clusters(*_V2, *_ETCD_2)
strict_v2_cluster = _clusters(*_V2)
any_cluster = _clusters(*_V3, *_V2, *_ETCD_2)
world = _hosts(*_V3, *_V2, *_ETCD_2)
strict_world = _hosts(*_V3, *_V2)
v2_world = _hosts(*_V2, *_ETCD_2)
etcd_2 = _hosts(*_ETCD_2)
