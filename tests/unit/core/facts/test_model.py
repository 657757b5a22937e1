"""Instances, members and URLs."""

from dataclasses import replace

import pytest

from etcd_aws_cluster.core.facts.model import Ec2State, Lifecycle
from etcd_aws_cluster.core.facts.policy import Policy
from tests.builders import a_member, a_view, an_instance


@pytest.mark.parametrize("state", Lifecycle)
def test_every_known_lifecycle_state_is_parsed(state: Lifecycle) -> None:
    assert Lifecycle.parse(state.value) is state


@pytest.mark.parametrize(
    ("raw", "expected"),
    [
        ("Warmed:Stopped", Lifecycle.WARMED_OTHER),
        ("Warmed:Pending:Proceed", Lifecycle.WARMED_OTHER),
        ("warmed:Stopped", Lifecycle.UNKNOWN),
        ("Quarantined", Lifecycle.UNKNOWN),
        ("ReplacingRootVolume", Lifecycle.TERMINATING),
        ("ReplacingRootVolume:Wait", Lifecycle.TERMINATING_WAIT),
        ("ReplacingRootVolume:Proceed", Lifecycle.TERMINATING_PROCEED),
        ("RootVolumeReplaced", Lifecycle.PENDING),
        ("", Lifecycle.UNKNOWN),
    ],
)
def test_an_unknown_lifecycle_state_is_not_an_error(raw: str, expected: Lifecycle) -> None:
    assert Lifecycle.parse(raw) is expected


@pytest.mark.parametrize(
    ("state", "is_terminated", "has_begun_terminating"),
    [
        (Ec2State.PENDING, False, False),
        (Ec2State.RUNNING, False, False),
        (Ec2State.STOPPING, False, False),
        (Ec2State.STOPPED, False, False),
        (Ec2State.SHUTTING_DOWN, False, True),
        (Ec2State.TERMINATED, True, True),
        (Ec2State.ABSENT, True, True),
        (Ec2State.UNKNOWN, False, False),
    ],
)
def test_only_a_terminated_or_absent_instance_is_terminated(state, is_terminated, has_begun_terminating):
    assert (state.is_terminated, state.has_begun_terminating) == (is_terminated, has_begun_terminating)


@pytest.mark.parametrize("state", Lifecycle)
def test_only_terminating_and_warm_pool_instances_are_leaving(state: Lifecycle) -> None:
    expected = state.value.startswith(("Terminating", "Warmed:")) and state is not Lifecycle.TERMINATING_RETAINED
    assert a_view().is_leaving(an_instance(1, state.value)) is expected


def test_a_started_member_has_a_name_and_client_urls() -> None:
    assert a_member(3).is_started
    assert not replace(a_member(3), name="").is_started
    assert not replace(a_member(3), client_urls=()).is_started


def test_a_member_is_shown_with_its_hex_id_name_and_peer_urls() -> None:
    member = replace(a_member(3, started=False), peer_urls=("http://10.0.0.3:2380", "http://[fd00::3]:2380"))
    assert str(member) == "103 (unnamed, http://10.0.0.3:2380,http://[fd00::3]:2380)"


def test_an_ipv6_address_has_brackets_in_a_url() -> None:
    policy = Policy(client_scheme="https", client_port=2, peer_port=1)
    assert (policy.client_url("fd00::3"), policy.peer_url("fd00::3")) == ("https://[fd00::3]:2", "http://[fd00::3]:1")
    assert (policy.client_url("etcd-3"), policy.peer_url("10.0.0.3")) == ("https://etcd-3:2", "http://10.0.0.3:1")
