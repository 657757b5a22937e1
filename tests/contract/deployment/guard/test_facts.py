"""How the guard tells the end of an upgrade from a downgrade. In both, the cluster's version is below its members'."""

from contextlib import closing
from itertools import pairwise

import pytest

from etcd_aws_cdk.settings.etcd_versions import LISTED_MINORS, TESTED
from etcd_aws_cluster.deployment.guard.facts import wait_for_cluster_version
from etcd_aws_cluster.deployment.guard.rules import version_problems
from etcd_aws_cluster.etcd.client import EtcdClient
from etcd_aws_cluster.etcd.grpc_status import read_status
from tests.contract.etcd_tools import etcdctl
from tests.fakes.fake_clock import FakeClock
from tests.support.real_etcd import TIMEOUT, WAIT_S, RealEtcd, eventually, find_binary

pytestmark = pytest.mark.real_etcd


class UpgradedMember:
    """A member that was just upgraded. A learner that never starts keeps etcd from raising the cluster's version."""

    def __init__(self, hosts, etcd, old_minor, new_minor):
        self.hosts = hosts
        self.etcd = etcd
        self.old_minor = old_minor
        self.new_minor = new_minor
        self.endpoint = hosts.endpoint("a")

    def upgrade(self):
        self.hosts.form(["a"])
        self.wait_until_healthy()
        eventually(lambda: self.etcd.versions(self.endpoint).cluster)
        self.etcd.add_member(self.endpoint, self.hosts.peer_url("learner"), as_learner=True)

        self.hosts.kill("a")
        self.hosts.binary = find_binary(self.new_minor)
        self.hosts.restart("a")
        eventually(lambda: self.wait_until_healthy().older_cluster_version == self.old_minor)

    def finish_upgrade(self):
        (learner,) = (member for member in self.wait_until_healthy().members if member.is_learner)
        self.etcd.remove_member(self.endpoint, learner.member_id)
        eventually(lambda: self.wait_until_healthy().older_cluster_version is None)

    def wait_until_healthy(self):
        """Return the member's status once it is healthy."""

        def read_if_healthy():
            self.etcd.close()  # the client remembers a member's versions
            status = self.etcd.read(self.endpoint)
            return status if status.is_linearizable else None

        return eventually(read_if_healthy)

    def refusal(self, clock):
        """Return why the guard refuses to deploy the member's own release again."""
        status = wait_for_cluster_version(self.etcd, self.wait_until_healthy(), clock)
        return " ".join(version_problems("orders", TESTED[self.new_minor], {"a": status}))

    def reports_downgrade_over_grpc(self):
        return read_status(self.wait_until_healthy(), None, WAIT_S).is_downgrade_enabled


@pytest.fixture(params=list(pairwise(LISTED_MINORS)), ids=" to ".join)
def member(request, tmp_path):
    old_minor, new_minor = request.param
    with (
        closing(RealEtcd(find_binary(old_minor), tmp_path)) as hosts,
        EtcdClient(connect_timeout=TIMEOUT, read_timeout=TIMEOUT) as etcd,
    ):
        member = UpgradedMember(hosts, etcd, old_minor, new_minor)
        member.upgrade()
        yield member


def test_the_guard_waits_for_the_end_of_an_upgrade(member):
    assert f"the cluster's version is still {member.old_minor}" in member.refusal(FakeClock())
    assert not member.reports_downgrade_over_grpc()

    clock = FakeClock()
    clock.on_advance = member.finish_upgrade
    assert member.refusal(clock) == ""


def test_the_guard_refuses_at_once_during_a_downgrade(member):
    member.finish_upgrade()
    etcdctl(member.hosts, "downgrade", "enable", member.old_minor)
    eventually(lambda: member.wait_until_healthy().older_cluster_version == member.old_minor)

    clock = FakeClock()
    assert f"downgrade to {member.old_minor} is in progress" in member.refusal(clock)
    assert not clock.slept
    assert member.reports_downgrade_over_grpc()
