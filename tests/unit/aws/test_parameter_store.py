"""Old generations' parameters are deleted, and no late writer and no repair misreads their absence."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from etcd_aws_cluster.aws.parameter_store import SsmRecordStore
from etcd_aws_cluster.core.errors import RecordError
from etcd_aws_cluster.core.stored.record import RecordState
from etcd_aws_cluster.repair.record import look
from tests.builders import a_member, a_record
from tests.fakes.fake_store import Parameters


def record_of(generation, state=RecordState.EXISTING):
    return replace(a_record([a_member(1)]), generation=generation, state=state)


def after(generations):
    """Return the parameters and the store of a cluster that has been stopped and started so often."""
    parameters = Parameters()
    store = SsmRecordStore(ssm=parameters, prefix="")
    for generation in range(1, generations + 1):
        store.claim(record_of(generation, RecordState.NEW))
        store.delete_old_generations(store.conclude(record_of(generation)))
    return parameters, store


def test_a_year_of_scheduled_stops_leaves_few_parameters():
    parameters, _ = after(260)
    whole = [*range(1, 11), *range(241, 261)]
    assert set(parameters) == {
        "record",
        *(f"generations/{each}" for each in whole),
        *(f"generations/{each}/outcome" for each in (*whole, *range(11, 241, 10))),
    }


@pytest.mark.parametrize("generation", [11, 12, 20])
def test_a_deleted_generation_cannot_be_claimed_again(generation):
    """By a late writer, or by a controller that goes through all generations because the record was deleted."""
    parameters, store = after(31)
    assert f"generations/{generation}" not in parameters
    del parameters["record"]
    before = dict(parameters)
    with pytest.raises(RecordError, match="ended long ago"):
        store.claim(record_of(generation, RecordState.NEW))
    assert parameters == before


def test_a_late_outcome_of_a_deleted_generation_does_not_change_the_record():
    _, store = after(31)
    assert store.conclude(record_of(12, RecordState.RETIRED)).generation == 31
    assert store.read().record.generation == 31


def test_a_deleted_record_is_repaired_with_the_newest_generation():
    parameters, _ = after(75)
    ssm = Mock(get_parameters=parameters.get_parameters, **{"get_paginator.return_value.paginate.return_value": []})
    assert look(ssm, "")["record"] == record_of(75).to_json()


@pytest.mark.parametrize("marker", [11, 21])
def test_a_batch_is_not_deleted_unless_its_markers_exist(marker):
    parameters, store = after(30)
    del parameters[f"generations/{marker}/outcome"]
    store.delete_old_generations(record_of(31))
    assert "generations/12" in parameters


def test_nothing_is_deleted_until_a_cluster_has_formed():
    """The newest cluster that has formed may be many failed attempts ago, and a repair needs its outcome."""
    parameters, store = after(30)
    for record in (None, record_of(31, RecordState.NEW), record_of(31, RecordState.RETIRED)):
        store.delete_old_generations(record)
    assert "generations/12" in parameters


def test_a_batch_is_deleted_once_and_not_in_each_run():
    ssm = Mock(wraps=after(31)[0])
    store = SsmRecordStore(ssm=ssm, prefix="")
    for _ in range(3):
        store.delete_old_generations(record_of(32))
    assert (ssm.get_parameters.call_count, ssm.delete_parameters.call_count) == (1, 2)
