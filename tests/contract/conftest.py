"""Fixtures of the contract tests."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from lab import Lab
from tests.contract.backed_up import BackedUpMember, backed_up
from tests.support.real_etcd import V3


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
    for limit in ("repair.restore_keys.WRITE_S", "history.search.SEARCH_S", "history.search.LISTING_S"):
        monkeypatch.setattr(f"etcd_aws_cluster.{limit}", float("inf"))
