"""Fixtures of the contract tests."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from etcd_aws_cluster.etcd.client import EtcdClient
from lab import Lab
from tests.contract.backed_up import BackedUpMember, backed_up
from tests.contract.etcd_tools import etcdctl
from tests.contract.gateway import CALL_TIMEOUT
from tests.support.real_etcd import V3, RealEtcd, eventually, find_binary


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with Lab(tmp_path_factory.mktemp("lab")) as lab:
        yield lab


@pytest.fixture
def cluster(request: pytest.FixtureRequest, lab: Lab, tmp_path: Path) -> Iterator[BackedUpMember]:
    """A new member with empty buckets. It runs the newest etcd, unless an indirect parameter names a version."""
    version = getattr(request, "param", V3[-1])
    with backed_up(version, lab, tmp_path) as cluster:
        yield cluster


@pytest.fixture
def no_repair_time_limits(monkeypatch):
    """Lift the repair function's time limits, so that no result depends on the machine's speed."""
    limits = (
        "repair.restore_keys.WRITE_S",
        "history.search.SEARCH_S",
        "history.search.LISTING_S",
        "history.timeline.SLOW_LISTINGS_S",
    )
    for limit in limits:
        monkeypatch.setattr(f"etcd_aws_cluster.{limit}", float("inf"))
    monkeypatch.setattr("etcd_aws_cluster.history.keys._STATUS_TIMEOUT", CALL_TIMEOUT)


@pytest.fixture(params=V3)
def etcd(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[RealEtcd]:
    """The member ``a`` with 100 keys and without backups, once for each version."""
    with closing(RealEtcd(find_binary(request.param), tmp_path)) as hosts:
        hosts.form(["a"])
        with EtcdClient(connect_timeout=CALL_TIMEOUT, read_timeout=CALL_TIMEOUT) as client:
            eventually(lambda: client.read(hosts.endpoint("a")).is_linearizable)
        lines = "".join(f"put key{number} {'x' * 1000}\n" for number in range(100))
        etcdctl(hosts, "txn", stdin=f"\n{lines}\n\n")
        yield hosts
