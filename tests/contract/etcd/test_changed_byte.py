"""The corruption that tests inject into a running member takes effect, whenever etcd commits."""

import pytest

from etcd_aws_cluster.etcd.client import EtcdClient
from lab.kv import Kv
from tests.support.real_etcd import REQUEST_TIMEOUTS_S, TIMEOUT, V3, RealEtcd, eventually, find_binary

pytestmark = pytest.mark.real_etcd

NAME = "i-01"


@pytest.fixture(params=[minor for minor in V3 if minor != "3.4"])
def etcd(request, tmp_path):
    """A member without periodic commits."""
    etcd = RealEtcd(find_binary(request.param), tmp_path, ["--backend-batch-interval=1h"])
    try:
        etcd.form([NAME])
        with EtcdClient(connect_timeout=TIMEOUT, read_timeout=TIMEOUT) as client:
            eventually(lambda: client.read(etcd.endpoint(NAME)).is_linearizable)
        yield etcd
    finally:
        etcd.close()


def test_an_open_transaction_does_not_undo_a_changed_byte(etcd):
    endpoint = etcd.endpoint(NAME)
    with Kv(None, REQUEST_TIMEOUTS_S) as kv:

        def commit():
            kv.post(endpoint, "/v3/maintenance/hash", {})

        kv.put(endpoint, "balance", "1000 euros")
        commit()
        kv.put(endpoint, "another key", "an uncommitted value")

        etcd.damage(NAME, b"1000 euros")
        commit()

        _, balance = kv.get(endpoint, "balance")
    assert balance.value == "0000 euros"
