"""The status function does not take its own lack of credentials for a lost quorum at once."""

from types import SimpleNamespace

import pytest

from etcd_aws_cluster.status import function
from tests.fakes.fake_clock import FakeClock


@pytest.mark.parametrize(("lacks_credentials", "reported"), [(False, "first"), (True, "second")])
def test_the_cluster_is_observed_again_only_if_credentials_were_missing(monkeypatch, lacks_credentials, reported):
    views = ["first", "second"]
    closed = []
    monkeypatch.setattr(function, "observe", lambda *_: views.pop(0))
    etcd = SimpleNamespace(lacks_credentials=lacks_credentials, close=lambda: closed.append(True))

    assert function.observe_with_credentials(etcd, None, None, FakeClock(0), None) == reported
    assert bool(closed) == lacks_credentials
