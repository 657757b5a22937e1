"""A cluster migrates from http to https, member by member, while it serves both."""

from contextlib import suppress

from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.facts.policy import Policy
from tests.fakes.etcd_hosts import FakeEtcdProcess, RaftCluster
from tests.fakes.fake_membership import FakeEtcd
from tests.world import World

HTTPS = Policy(client_scheme="https", peer_scheme="https")


class BothWays(FakeEtcd):
    """Serves clients with and without TLS on one port."""

    def _reach(self, endpoint: str) -> tuple[FakeEtcdProcess, RaftCluster]:
        address = endpoint.partition("://")[2]
        with suppress(EtcdError):
            return super()._reach(f"http://{address}")
        return super()._reach(f"https://{address}")


def schemes(world: World) -> list[str]:
    """Return the schemes of the members' peer URLs."""
    return sorted(m.peer_urls[0].partition(":")[0] for m in world.cluster().members.values())


def test_members_change_to_https_one_by_one() -> None:
    world = World()
    world.etcd = BothWays(catches_up_at_once=True)
    world.live(minutes=3)
    world.policy = HTTPS
    world.live(minutes=1)
    assert world.is_as_desired()
    assert schemes(world) == ["http"] * 3

    for done, old in enumerate(world.group.in_service(), start=1):
        world.group.terminate(old)
        world.live(minutes=4)
        assert world.is_as_desired()
        assert schemes(world) == ["http"] * (3 - done) + ["https"] * done

    assert len(world.etcd.clusters) == 1
    assert world.store.record is not None
    assert "http://" not in world.store.record.initial_cluster()


def test_a_new_https_member_can_have_the_address_of_a_terminated_http_member() -> None:
    world = World()
    world.etcd = BothWays(catches_up_at_once=True)
    world.live(minutes=3)
    world.policy = HTTPS
    lost = world.group.in_service()[0]
    address = world.group.instances[lost].private_ip
    world.group.lose(lost)
    world.group.instances[lost].private_ip = None
    world.group.launch(private_ip=address)

    world.live(minutes=6)

    assert world.is_as_desired()
    assert schemes(world) == ["http", "http", "https"]
