"""Fixtures of the etcd client's tests."""

from collections.abc import Iterator
from datetime import timedelta

import pytest

from etcd_aws_cluster.etcd.client import EtcdClient


@pytest.fixture
def client() -> Iterator[EtcdClient]:
    """A client whose timeouts are long enough for a busy machine."""
    with EtcdClient(connect_timeout=timedelta(seconds=30), read_timeout=timedelta(seconds=30)) as client:
        yield client
