"""When a restore may form its cluster beside old instances. The planner and the second check have to agree."""

from dataclasses import replace

import pytest

from etcd_aws_cluster.api.restore import Phase, RestoreProgress
from etcd_aws_cluster.core.errors import InvariantViolationError
from etcd_aws_cluster.core.facts.model import MemberStatus
from etcd_aws_cluster.core.facts.policy import Policy
from etcd_aws_cluster.core.invariants import check
from etcd_aws_cluster.core.observation.view import endpoints_to_query
from etcd_aws_cluster.core.planner import plan
from etcd_aws_cluster.core.rules.actions import Act, AdoptCluster, FormCluster, PublishRecord
from etcd_aws_cluster.core.rules.publish import initial_record
from etcd_aws_cluster.core.stored.record import Restore
from tests.builders import NOW, a_member, a_record, a_view, an_instance, iid, ip

POLICY = Policy()
NEW_INSTANCES = [an_instance(n, "Pending:Wait") for n in (7, 8, 9)]
RESTORE = RestoreProgress(id="a1", phase=Phase.REPLACING, requested_at=int(NOW) - 900)
SNAPSHOT = Restore(key="hourly.db", version="v1", requested_at=RESTORE.requested_at)


def old(n, state="Terminating:Proceed", ec2="shutting-down"):
    return an_instance(n, state, ec2=ec2)


def replacing(*remaining, voters=3, learners=0, waited_s=None, progress=RESTORE, elsewhere=None):
    """Return the view of a restore whose old instances are terminated, except for the remaining ones.

    Args:
        waited_s: The age of each instance's timer, by its number.
    """
    numbers = range(1, voters + learners + 1)
    record = replace(
        a_record([a_member(n, learner=n > voters) for n in numbers], state="retired"),
        restore_progress=progress,
        next_snapshot=SNAPSHOT,
        lingering_since={iid(n): int(NOW - age_s) for n, age_s in (waited_s or {}).items()},
    )
    states = dict.fromkeys(numbers, "terminated") | (elsewhere or {})
    return a_view([*remaining, *NEW_INSTANCES], record=record, elsewhere=states, statuses=())


def formation(view):
    return FormCluster(initial_record(view, POLICY, NEW_INSTANCES))


def forms(view):
    decision = plan(view, POLICY)
    return isinstance(decision, Act) and isinstance(decision.action, FormCluster)


EARLY = {
    "one of three": replacing(old(1)),
    "two of five": replacing(old(1), old(2), voters=5),
    "in a disrupted zone": replacing(old(1, ec2="unknown")),
    "no longer in the group": replacing(elsewhere={1: "shutting-down"}),
    "two of three, after five minutes": replacing(old(1), old(2), waited_s={1: 300, 2: 400}),
    "the only member, after five minutes": replacing(old(1), voters=1, waited_s={1: 300}),
}
TOO_EARLY = {
    "no restore": replacing(old(1), progress=None, waited_s={1: 900}),
    "a restore that is done": replacing(old(1), progress=replace(RESTORE, phase=Phase.DONE)),
    "two of three": replacing(old(1), old(2)),
    "half of the voters": replacing(old(1), old(2), voters=4),
    "a learner that may have been promoted": replacing(old(1), old(4), learners=1),
    "one of two voters, beside a learner": replacing(old(1), voters=2, learners=1),
    "one timer is too young": replacing(old(1), old(2), waited_s={1: 299, 2: 400}),
    "one has no timer": replacing(old(1), old(2, ec2="unknown"), waited_s={1: 900}),
    "before its hook": replacing(old(1, "Terminating", "running")),
    "detached": replacing(elsewhere={1: "running"}),
    "outside the group, in a disrupted zone": replacing(elsewhere={1: "unknown"}),
    "it returns with a new root volume": replacing(old(1, "ReplacingRootVolume:Proceed", "running")),
}


@pytest.mark.parametrize("name", EARLY)
def test_the_cluster_forms_early(name):
    view = EARLY[name]
    assert forms(view)
    check(view, formation(view))
    assert iid(1) in formation(view).record.lingering_instances


@pytest.mark.parametrize("name", TOO_EARLY)
def test_the_cluster_does_not_form_yet(name):
    view = TOO_EARLY[name]
    assert not forms(view)
    with pytest.raises(InvariantViolationError, match="INV-1"):
        check(view, formation(view))


def test_an_etcd_that_reports_only_its_version_counts_as_responding():
    status = MemberStatus(endpoint=POLICY.client_url(ip(1)), version="3.5.29", error="timed out")
    assert not forms(replace(replacing(old(1)), statuses=(status,)))


def test_an_old_instance_is_queried_even_after_it_has_left_the_group():
    assert POLICY.client_url(ip(1)) in endpoints_to_query(EARLY["no longer in the group"], POLICY)


def test_a_cluster_may_not_form_without_remembering_the_old_instances():
    view = replacing(old(1))
    with pytest.raises(InvariantViolationError, match="would not be remembered"):
        check(view, FormCluster(replace(formation(view).record, lingering_since={})))


def test_no_record_may_forget_an_instance_of_an_earlier_generation():
    view = replacing(old(6), waited_s={6: 900})
    for action in (formation(view), PublishRecord(view.stored.record)):
        check(view, action)
        with pytest.raises(InvariantViolationError, match="would be forgotten"):
            check(view, replace(action, record=replace(action.record, lingering_since={})))


def test_a_timer_may_start_only_when_ec2_reports_the_shutdown():
    view = replacing(old(1), old(2, ec2="unknown"))
    assert not isinstance(plan(view, POLICY), Act)
    with pytest.raises(InvariantViolationError, match="EC2 has not reported"):
        check(view, PublishRecord(replace(view.stored.record, lingering_since={iid(2): int(NOW)})))


def test_a_cluster_that_is_being_terminated_may_not_be_adopted():
    view = a_view([old(1), old(2), old(3)], no_record=True)
    with pytest.raises(InvariantViolationError, match="to adopt are being terminated"):
        check(view, AdoptCluster(a_record([a_member(n) for n in (1, 2, 3)])))
