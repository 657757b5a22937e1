"""When a function waits for a leader election."""

from dataclasses import replace

from etcd_aws_cluster.core.facts.model import MemberStatus
from etcd_aws_cluster.runtime.members import may_be_electing
from tests.builders import a_member, a_record

VOTER = MemberStatus(endpoint="voter", raft_index=7)
LEARNER = MemberStatus(endpoint="learner", raft_index=7, is_learner=True)
UNRESPONSIVE = MemberStatus(endpoint="unresponsive")
RECORD = a_record([a_member(1), a_member(2), a_member(3), replace(a_member(4), is_learner=True)])


def test_a_learner_cannot_complete_a_majority():
    assert not may_be_electing([VOTER, LEARNER], RECORD)


def test_an_unresponsive_learner_does_not_prevent_an_election():
    assert may_be_electing([VOTER, VOTER, UNRESPONSIVE, UNRESPONSIVE], RECORD)
