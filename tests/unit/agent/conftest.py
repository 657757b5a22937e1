"""Fixtures of the agent's tests."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fakes.fake_host_aws import FakeAws, FakeAwsServer
from tests.support.agent_host import AgentHost


@pytest.fixture
def aws() -> Iterator[FakeAws]:
    fake = FakeAws()
    server = FakeAwsServer(fake)
    yield fake
    server.close()


@pytest.fixture
def host(tmp_path: Path, aws: FakeAws) -> AgentHost:
    root = tmp_path / "host"
    data_dir = root / "lib" / "etcd"
    data_dir.mkdir(parents=True)
    env = {
        "HOME": str(tmp_path / "home"),
        "CLUSTER_NAME": "etcd",
        "ETCD_DATA_DIR": str(data_dir),
        "ETCD_PEERS_FILE": str(root / "sysconfig" / "etcd-peers"),
        "AGENT_DEADLINE_S": "60",
        "AWS_ENDPOINT_URL": aws.url,
        "AWS_EC2_METADATA_SERVICE_ENDPOINT": aws.url,
    }
    return AgentHost(root, env)
