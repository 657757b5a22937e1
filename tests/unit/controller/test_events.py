"""Which batches of messages start a run."""

import json
from datetime import timedelta

import pytest

from etcd_aws_cluster.controller.events import EventFilter
from tests.builders import a_view
from tests.fakes.fake_clock import FakeClock
from tests.unit.controller.queue_events import batch, terminated

SCHEDULED = json.dumps({"source": "aws.events", "detail-type": "Scheduled Event", "detail": {}})
LAUNCHING = json.dumps({"source": "aws.autoscaling", "detail": {"EC2InstanceId": "i-0f"}})


@pytest.mark.parametrize(
    "other", [terminated("i-01"), terminated("i-04"), SCHEDULED, LAUNCHING, "now", "[]", '{"detail": null}']
)
def test_a_batch_is_skipped_only_if_all_its_messages_are_about_other_instances(other: str) -> None:
    events = EventFilter(FakeClock())
    assert events.admits(batch(SCHEDULED))
    events.remember_instances(a_view(elsewhere={4: "running"}))

    assert not events.admits(batch(terminated("i-0e"), terminated("i-0f")))
    assert events.admits(batch(terminated("i-0e"), other))


def test_a_function_that_has_not_run_lately_runs_once_to_learn_its_instances() -> None:
    clock = FakeClock()
    events = EventFilter(clock)
    for _ in range(2):
        assert [events.admits(batch(terminated("i-0f"))) for _ in range(3)] == [True, False, False]
        clock.advance(timedelta(minutes=2))
