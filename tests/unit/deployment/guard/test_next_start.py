"""The guard refuses to take away what a stopped cluster needs for its next start."""

from dataclasses import replace

import pytest

from etcd_aws_cluster.core.stored import stage
from etcd_aws_cluster.core.stored.record import RecordState
from tests.unit.deployment.guard.updates import (
    ACCEPTED,
    CURRENT_TEMPLATE,
    NEW_TEMPLATE,
    WITH_SECRET,
    begin_rollback,
    current,
    hide_stack_status,
    new,
    properties,
    refusal,
    request_for_a_minute,
    with_auth,
)


def with_bucket(name, template=CURRENT_TEMPLATE):
    return properties(template, top={"Bucket": name})


TAKES_AWAY = {
    "bucket": (with_bucket("central", NEW_TEMPLATE), with_bucket("own")),
    "the stack's user": (current(), with_auth("false")),
    "the operator's user": (current(), WITH_SECRET),
}


def begin_start(deployed):
    """Write the record with which the controller begins to form a cluster from the final snapshot."""
    record = deployed.store.record
    forming = stage.form(record, group_arn=record.group_arn, now=int(deployed.clock.now()))
    deployed.store.parameters["record"] = replace(
        forming, members=record.members, next_snapshot=record.next_snapshot
    ).to_json()


def give_up_start(deployed):
    begin_start(deployed)
    deployed.change_record(state=RecordState.RETIRED)


@pytest.mark.parametrize("update", TAKES_AWAY.values(), ids=TAKES_AWAY)
@pytest.mark.parametrize(
    "lift",
    [
        lambda deployed: setattr(deployed.group, "desired", 3),
        begin_start,
        give_up_start,
        lambda deployed: request_for_a_minute(deployed, "discard"),
        lambda deployed: deployed.change_record(next_snapshot=None),
        lambda deployed: deployed.change_record(group_arn="an earlier group"),
        lambda deployed: deployed.group.api.delete_auto_scaling_group(AutoScalingGroupName="orders"),
        begin_rollback,
        hide_stack_status,
    ],
    ids=["scaled up", "forming", "failed", "discard", "no data", "old record", "no group", "rollback", "unknown"],
)
def test_a_stopped_cluster_keeps_what_it_needs_only_while_its_data_awaits_a_start(deployed, update, lift):
    deployed.stop()
    assert "start the cluster first: `etcd-aws start orders`" in refusal(deployed, *update)

    lift(deployed)
    assert refusal(deployed, *update) == ACCEPTED


@pytest.mark.parametrize("update", TAKES_AWAY.values(), ids=TAKES_AWAY)
def test_a_cluster_that_is_still_stopping_keeps_what_it_needs(deployed, update):
    deployed.group.desired = 0
    deployed.group.advance()
    assert "start the cluster first" in refusal(deployed, *update)


def test_a_stopped_cluster_accepts_its_first_bucket_and_a_release_that_names_none(deployed):
    deployed.stop()
    assert refusal(deployed, with_bucket("central", NEW_TEMPLATE), with_bucket("")) == ACCEPTED
    assert refusal(deployed, with_bucket("own", NEW_TEMPLATE), current()) == ACCEPTED
    assert refusal(deployed, new(), with_bucket("own")) == ACCEPTED


def test_a_stopped_cluster_accepts_a_release_that_does_not_name_the_operators_secret(deployed):
    deployed.stop()
    unnamed = current(top={"Users": {"Managed": "false", "Secret": "true"}})
    assert refusal(deployed, WITH_SECRET, unnamed) == ACCEPTED
    assert refusal(deployed, unnamed, WITH_SECRET) == ACCEPTED


def test_another_kms_key_is_refused_even_after_a_failed_start(deployed):
    deployed.stop()
    give_up_start(deployed)
    assert "cannot be changed" in refusal(deployed, new(kms_key="second"), current(kms_key="first"))
