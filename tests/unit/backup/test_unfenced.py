"""Which member's data is saved when there is no quorum."""

from types import SimpleNamespace

import pytest

from etcd_aws_cluster.backup.unfenced import best_surviving_member, take_from_best_survivor
from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.facts.model import MemberStatus


def test_the_survivor_with_the_highest_revision_is_chosen():
    behind = SimpleNamespace(is_linearizable=False, raft_index=90, revision=40)
    ahead = SimpleNamespace(is_linearizable=False, raft_index=90, revision=41)

    assert best_surviving_member([behind, ahead], ()) is ahead


def take_beside_hanging_disk(other_revision):
    hanging = MemberStatus(endpoint="hanging", raft_index=91, revision=41)
    other = MemberStatus(endpoint="other", raft_index=90, revision=other_revision)

    def take(member):
        if member is hanging:
            raise EtcdError("timed out")
        return {"version": member.endpoint}

    return take_from_best_survivor([hanging, other], {"hanging": "i-1", "other": "i-2"}, take)


def test_a_survivor_with_the_same_revision_stands_in_for_one_that_sends_no_snapshot():
    assert take_beside_hanging_disk(other_revision=41)["version"] == "other"


def test_a_survivor_with_older_data_does_not_stand_in():
    with pytest.raises(EtcdError):
        take_beside_hanging_disk(other_revision=40)
