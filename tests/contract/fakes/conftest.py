"""Fixtures that run a test against the fake etcd and against real etcd of each version.

A ``cluster`` fixture is shared between tests. A test that breaks a cluster forms its own, with a ``world`` fixture.
The ``strict`` fixtures leave out etcd 2.3, which accepts changes of members that lose the quorum.
"""

from collections.abc import Iterator
from typing import Any

import pytest

from tests.contract.worlds import ContractCluster, EtcdWorld, EtcdWorlds
from tests.support.real_etcd import V3


@pytest.fixture(scope="module")
def worlds(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdWorlds]:
    worlds = EtcdWorlds(tmp_path_factory)
    yield worlds
    worlds.close()


def _real(case: str, name: str) -> Any:
    return pytest.param(case, id=name, marks=pytest.mark.real_etcd)


_V3_API = [pytest.param("fake 3.5.1", id="fake-3"), *[_real(f"v3 {minor}", f"v3-etcd-{minor}") for minor in V3]]
_V2_API = [pytest.param("fake-v2 3.5.1", id="fake-v2"), _real("v2 3.4", "v2-etcd-3.4")]
_ETCD_2 = [pytest.param("fake 2.3.8", id="fake-2"), _real("v3 2.3", "etcd-2.3")]
"""The ordinary client detects that etcd 2.3 has only the v2 API."""


def _cluster_fixture(*cases: Any) -> Any:
    """Return a fixture for a healthy cluster of three. It removes the members that a test has added."""

    @pytest.fixture(params=cases)
    def cluster(request: pytest.FixtureRequest, worlds: EtcdWorlds) -> Iterator[ContractCluster]:
        shared = worlds.shared_cluster(request.param)
        yield shared
        shared.remove_added_members()

    return cluster


def _world_fixture(*cases: Any) -> Any:
    """Return a fixture in which a test forms its own clusters."""

    @pytest.fixture(params=cases)
    def world(request: pytest.FixtureRequest, worlds: EtcdWorlds) -> Iterator[EtcdWorld]:
        world = worlds.world(request.param)
        yield world
        world.close()

    return world


cluster = _cluster_fixture(*_V3_API)
v2_cluster = _cluster_fixture(*_V2_API, *_ETCD_2)
strict_v2_cluster = _cluster_fixture(*_V2_API)
any_cluster = _cluster_fixture(*_V3_API, *_V2_API, *_ETCD_2)

world = _world_fixture(*_V3_API, *_V2_API, *_ETCD_2)
strict_world = _world_fixture(*_V3_API, *_V2_API)
v2_world = _world_fixture(*_V2_API, *_ETCD_2)
etcd_2 = _world_fixture(*_ETCD_2)
