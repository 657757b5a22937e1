"""What the record contains."""

from collections.abc import Mapping
from dataclasses import replace

import pytest

from etcd_aws_cluster.core.observation.view import View, read_membership
from etcd_aws_cluster.core.planner import plan
from etcd_aws_cluster.core.rules.actions import Act, AdoptCluster, ConcludeFormation, FormCluster, PublishRecord
from etcd_aws_cluster.core.rules.publish import desired_record
from etcd_aws_cluster.core.stored.record import ClusterRecord, RecordState
from tests.builders import CLUSTER, NOW, POLICY, a_cohort_record, a_member, a_record, a_view, an_instance

VOTERS = [a_member(n) for n in (1, 2, 3)]
WAITING = [an_instance(n, "Pending:Wait") for n in (1, 2, 3)]
ARN = "arn:aws:autoscaling:eu-west-1:1:autoScalingGroup"
URL = "http://10.0.0.3:2379"


def published(view: View) -> ClusterRecord:
    decision = plan(view, POLICY)
    assert isinstance(decision, Act)
    assert isinstance(decision.action, AdoptCluster | ConcludeFormation | FormCluster | PublishRecord)
    return decision.action.record


def test_a_new_cluster_has_its_instances_as_members() -> None:
    record = published(a_view(WAITING, members=[], no_record=True))
    assert record == replace(a_cohort_record([1, 2, 3], age_s=0), revision_lead=0)
    assert record.token == "etcd-11112222-aaaa-g1"


def test_each_generation_has_its_own_token() -> None:
    last = a_cohort_record([7], state="retired")
    record = published(a_view(WAITING, members=[], record=last, elsewhere={7: "terminated"}))
    assert (record.generation, record.token) == (2, "etcd-11112222-aaaa-g2")


@pytest.mark.parametrize(("arn", "token"), [(f"{ARN}:77-aa", "etcd-77-aa-g1"), (ARN, f"etcd-{ARN}-g1")])
def test_the_token_contains_the_uuid_of_the_group_or_its_whole_arn(arn: str, token: str) -> None:
    assert published(a_view(WAITING, members=[], no_record=True, arn=arn)).token == token


def test_an_adopted_cluster_is_the_first_generation() -> None:
    record = published(a_view(no_record=True))
    assert (record.state, record.cluster_id, record.generation) == (RecordState.EXISTING, CLUSTER, 1)
    assert record.token == "etcd-11112222-aaaa-g1"


def test_a_member_keeps_its_incarnation_and_an_added_one_gets_its_id() -> None:
    formed = published(a_view(WAITING, record=a_cohort_record([1, 2, 3])))
    assert (formed.cluster_id, {m.incarnation for m in formed.members}) == (CLUSTER, {"g1"})
    added = published(a_view(members=[*VOTERS, a_member(4, learner=True)], record=a_record(VOTERS)))
    assert [m.incarnation for m in added.members] == ["g1", "g1", "g1", "104"]


@pytest.mark.parametrize(
    ("versions", "silent", "recorded"),
    [
        (["3.6.0", "3.7.0", "3.7.0"], [], "3.7"),
        (["3.10.0", "3.9.0", "3.9.0"], [], "3.10"),
        (["3.5.33", "3.5.33", "3.6.0"], [3], "3.5"),
        (["", "", ""], [], "3.4"),
    ],
)
def test_the_record_has_the_highest_storage_version_of_the_healthy_voters(
    versions: list[str], silent: list[int], recorded: str
) -> None:
    before = replace(a_record(VOTERS), storage_version="3.4")
    view = a_view(members=[*VOTERS, a_member(4, learner=True)], record=before, silent=silent)
    answers = zip(view.statuses, [*versions, "3.99.0"], strict=True)
    statuses = tuple(replace(each, storage_version=version) for each, version in answers)
    assert published(replace(view, statuses=statuses)).storage_version == recorded


def test_a_recorded_time_in_the_future_is_reset_to_now() -> None:
    ahead = a_record(VOTERS, unresponsive={3: -3600}, leaving={2: -3600}, member_age_s=-3600)
    instances = [an_instance(1), an_instance(2, "Terminating:Wait"), an_instance(3)]
    record = published(a_view(instances, silent=[3], record=ahead))
    times = {*record.unresponsive_since.values(), *record.leaving_since.values(), *(m.since for m in record.members)}
    assert times == {int(NOW)}


@pytest.mark.parametrize(
    ("reported", "changed"),
    [
        ({"name": "n" * 64}, {"name": "n" * 64}),
        ({"name": "n" * 65}, {"name": ""}),
        ({"name": "a=b"}, {"name": ""}),
        ({"client_urls": (URL, f"http://{'h' * (243 - len(URL))}.:2379")}, {}),
        ({"client_urls": (URL, f"http://{'h' * (244 - len(URL))}.:2379")}, {"client_urls": ()}),
        ({"client_urls": (URL, "unix://etcd")}, {"client_urls": ()}),
        ({"client_urls": ()}, {}),
    ],
)
def test_a_name_or_client_url_that_is_too_long_or_invalid_is_left_out(
    reported: Mapping[str, object], changed: Mapping[str, object]
) -> None:
    member = replace(a_member(3), **reported)  # type: ignore[arg-type]
    view = a_view(members=[a_member(1), a_member(2), member])
    record, membership = view.stored.record, read_membership(view, CLUSTER)
    assert record is not None
    assert membership is not None
    entry = desired_record(view, record, membership).members[-1]
    assert {"name": entry.name, "client_urls": entry.client_urls} == {
        "name": member.name,
        "client_urls": member.client_urls,
        **changed,
    }
