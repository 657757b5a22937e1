"""Reading the TTLs of many leases from real etcd.

Also tests lambda_src/etcd_aws_cluster/etcd/grpc.py and lambda_src/etcd_aws_cluster/etcd/protobuf.py.
"""

from contextlib import closing
from unittest.mock import Mock

import pytest

from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.etcd import grpc
from etcd_aws_cluster.etcd.client import EtcdClient
from etcd_aws_cluster.etcd.leases import granted_ttls
from etcd_aws_cluster.etcd.login import Login, User
from etcd_aws_cluster.etcd.protobuf import encode
from tests.contract.gateway import CALL_TIMEOUT
from tests.support.real_etcd import V3, RealEtcd, eventually, find_binary

pytestmark = pytest.mark.real_etcd


def new_client():
    return EtcdClient(
        connect_timeout=CALL_TIMEOUT, read_timeout=CALL_TIMEOUT, login=Login(lambda: User("root", "secret"))
    )


@pytest.mark.parametrize(
    ("version", "flags"), [*((version, []) for version in V3), (V3[-1], ["--max-concurrent-streams=3"])]
)
def test_concurrent_calls_return_the_same_ttls_as_the_gateway(version, flags, tmp_path, monkeypatch):
    ttls = {lease: 600 + number for number, lease in enumerate([-7, 2**63 - 1, *range(1, 150)])}
    with closing(RealEtcd(find_binary(version), tmp_path, ["--bcrypt-cost=4", *flags])) as hosts, new_client() as etcd:
        hosts.form(["a"])
        endpoint = hosts.endpoint("a")
        eventually(lambda: etcd.read(endpoint).is_linearizable)
        grants = [encode(ttl, lease) for lease, ttl in ttls.items()]
        assert len(list(etcd.grpc_calls(endpoint, "Lease/LeaseGrant", grants))) == len(ttls)
        with pytest.raises(EtcdError, match="lease already exists"):
            list(etcd.grpc_calls(endpoint, "Lease/LeaseGrant", grants))
        for step in ("user/add", "role/add", "user/grant", "enable"):
            root = {"name": "root", "user": "root", "password": "secret", "role": "root"}
            etcd.call(endpoint, f"/auth/{step}", root, CALL_TIMEOUT)

        with monkeypatch.context() as patch:
            patch.setattr(etcd, "call", Mock(side_effect=AssertionError("the gateway was used")))
            assert dict(granted_ttls(etcd, endpoint, [*ttls, 999])) == {**ttls, 999: None}

        monkeypatch.setattr(grpc, "call_concurrently", Mock(side_effect=EtcdError("no HTTP/2")))
        assert dict(granted_ttls(etcd, endpoint, [-7, 1, 999])) == {-7: ttls[-7], 1: ttls[1], 999: None}
