"""The fake follows the rules of its release, as real etcd does.

The explorer uses these rules too (``tests/fakes/etcd_rules.py``). They differ between releases while a voter is down.
"""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress

import pytest

from etcd_aws_cdk.settings.etcd_versions import TESTED
from etcd_aws_cluster.core.errors import EtcdError
from tests.contract.worlds import EtcdWorld, EtcdWorlds, new_host_name, when_accepted
from tests.fakes.etcd_rules import PEER_URL_TAKEN, UNHEALTHY_CLUSTER
from tests.support.real_etcd import eventually

NOTICE_S = 8
"""etcd 3.4 notices a member that hangs after 5 s."""

pytestmark = pytest.mark.real_etcd
each_release = pytest.mark.parametrize("minor", [minor for minor in TESTED if minor >= "3.4"])


@each_release
def test_the_fake_handles_member_add_as_etcd_does_while_a_voter_is_down(worlds: EtcdWorlds, minor: str) -> None:
    cases = [(3, "kill"), (4, "kill"), (3, "hang")]  # the number of voters, and how one of them fails
    expected = {case: answer_to_an_addition(worlds.world(f"fake {TESTED[minor]}"), *case, notice_s=0) for case in cases}
    real = {case: worlds.world(f"v3 {minor}") for case in cases}

    def ask_etcd(case: tuple[int, str]) -> str:
        with closing(real[case]) as world:
            return answer_to_an_addition(world, *case, notice_s=NOTICE_S, expected=expected[case])

    with ThreadPoolExecutor(len(cases)) as pool:  # in parallel, because each case mostly waits for etcd's timers
        answers = dict(zip(cases, pool.map(ask_etcd, cases), strict=True))

    assert set(expected.values()) <= {PEER_URL_TAKEN, UNHEALTHY_CLUSTER}
    assert answers == expected


def answer_to_an_addition(world: EtcdWorld, voters: int, failure: str, *, notice_s: float, expected: str = "") -> str:
    """Return what etcd says to an addition while a voter is down.

    The peer URL is taken, so nothing changes: etcd finds this out after it has checked the health of the cluster.
    """
    cluster = world.a_cluster(voters)
    down = cluster.followers()[-1]
    cluster.names.remove(down)

    def answer() -> str:
        with pytest.raises(EtcdError) as error:
            world.api.add_member(cluster.endpoint, world.hosts.peer_url(cluster.names[0]), as_learner=True)
        return error.value.message

    eventually(lambda: answer() == PEER_URL_TAKEN)
    (world.hosts.kill if failure == "kill" else world.hosts.hang)(down)
    time.sleep(notice_s)
    if expected:
        with suppress(AssertionError):  # on a busy machine etcd notices it later
            eventually(lambda: answer() == expected)
    return answer()


@each_release
@pytest.mark.parametrize("is_real", [False, True])
def test_a_learner_that_has_died_can_be_promoted(worlds: EtcdWorlds, minor: str, *, is_real: bool) -> None:
    """So the controller has to check automatically that a learner runs."""
    world = worlds.world(f"v3 {minor}" if is_real else f"fake {TESTED[minor]}")
    cluster, joiner = world.a_cluster(3), new_host_name()
    cluster.add(joiner)
    cluster.start(joiner)
    eventually(lambda: cluster.read(joiner).raft_index >= cluster.read(cluster.names[0]).raft_index)
    world.hosts.kill(joiner)
    try:
        when_accepted(lambda: world.api.promote_member(cluster.endpoint, cluster.member(joiner).member_id))
        assert not cluster.member(joiner).is_learner
    finally:
        world.close()
