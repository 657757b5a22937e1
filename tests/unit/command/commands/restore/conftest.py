"""Fixtures of the tests of ``etcd-aws restore``."""

import pytest


@pytest.fixture
def backup(cluster):
    """The name and the data of a snapshot. The cluster has later writes."""
    backup = cluster.back_up()
    cluster.step()
    return backup
