"""How the guard finds out whether a member is healthy and whether the signer is broken."""

import pytest
from botocore.exceptions import ConnectTimeoutError

from etcd_aws_cluster.aws.errors import aws_call
from etcd_aws_cluster.core.errors import AwsError, EtcdError
from etcd_aws_cluster.core.facts.model import MemberStatus
from etcd_aws_cluster.deployment.guard.facts import check_member, persistent_signer_error
from tests.world import formed


@pytest.mark.parametrize(("failures", "error"), [(2, None), (3, "it crashed")])
def test_the_signer_is_broken_after_three_failures(
    monkeypatch: pytest.MonkeyPatch, failures: int, error: str | None
) -> None:
    monkeypatch.setattr("time.sleep", lambda _: None)
    errors = [AwsError("it crashed")] * failures

    def get_certificate() -> None:
        if errors:
            raise errors.pop()

    assert persistent_signer_error(get_certificate) == error


def test_an_unreachable_signer_is_not_reported_as_broken(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("time.sleep", lambda _: None)

    def get_certificate() -> None:
        with aws_call("Invoke", "the signer"):
            raise ConnectTimeoutError(endpoint_url="Lambda")

    with pytest.raises(AwsError, match="ConnectTimeoutError"):
        persistent_signer_error(get_certificate)


def test_an_election_is_no_reason_to_refuse_a_deployment() -> None:
    world, endpoint = formed(), "http://10.0.0.4:2379"
    cluster = world.cluster()
    leader, ends_at = cluster.leader_id, world.clock.now() + 3
    world.clock.on_advance = lambda: world.etcd.lead(cluster, leader if world.clock.now() > ends_at else None)
    world.etcd.lead(cluster, None)
    check_member(world.etcd, endpoint, world.clock)
    world.etcd.hang(endpoint)
    with pytest.raises(EtcdError, match="no answer"):
        check_member(world.etcd, endpoint, world.clock)


def test_a_member_that_confirms_no_quorum_is_not_said_to_have_none() -> None:
    world = formed()
    world.etcd.read = lambda endpoint: MemberStatus(endpoint=endpoint)
    with pytest.raises(EtcdError, match="it has not confirmed a quorum"):
        check_member(world.etcd, "http://10.0.0.4:2379", world.clock)
