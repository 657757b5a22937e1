"""Reading the TTLs of leases from a member that fails. tests/contract/etcd/test_leases.py has real etcd."""

from unittest.mock import Mock

import pytest

from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.etcd.client import EtcdClient
from etcd_aws_cluster.etcd.leases import granted_ttls
from etcd_aws_cluster.etcd.protobuf import encode


def test_calls_that_fail_after_some_responses_are_an_error():
    """Otherwise a backup would lack the remaining TTLs, and a restore would let those leases expire."""

    def respond_once(*_arguments):
        yield encode(0, 1, 599, 600)  # the header, the lease's ID, its remaining TTL and its granted TTL
        raise EtcdError("the member has restarted")

    etcd = Mock(EtcdClient, grpc_calls=respond_once)
    ttls = granted_ttls(etcd, "http://127.0.0.1:2379", [1, 2])

    assert next(ttls) == (1, 600)
    with pytest.raises(EtcdError, match="the member has restarted"):
        next(ttls)
