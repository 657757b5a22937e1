"""When a run observes again, and when it ends."""

from dataclasses import replace
from datetime import timedelta

import pytest

from etcd_aws_cluster.core.facts.model import MemberId
from etcd_aws_cluster.core.observation.view import ThisRun
from etcd_aws_cluster.core.polling import PollIntervals
from etcd_aws_cluster.core.rules.actions import Act, Decision, PromoteMember, Reason, Refuse, Settled, Wait
from tests.builders import POLICY, a_view

EXPECTED = Wait(reason=Reason.MEMBER_STARTING)


@pytest.mark.parametrize(("waited_s", "pause_ms"), [(0.0, 20), (0.32, 20), (0.8, 50), (1.6, 100), (600.0, 100)])
def test_a_pause_grows_with_the_wait_up_to_its_limit(waited_s: float, pause_ms: int) -> None:
    assert PollIntervals().delay_after(a_view(), POLICY, EXPECTED, waited_s) == timedelta(milliseconds=pause_ms)


def test_pauses_after_refusals_have_no_limit() -> None:
    assert PollIntervals().delay_after(a_view(), POLICY, Refuse(reason=Reason.QUORUM_LOST), 8) == timedelta(seconds=0.5)


def test_an_interval_can_be_shorter_than_the_shortest_pause() -> None:
    assert PollIntervals(max_delay=timedelta(milliseconds=10)).delay_after(a_view(), POLICY, EXPECTED, 0) == timedelta(
        milliseconds=10
    )


@pytest.mark.parametrize(
    ("decision", "lasted_s", "goes_on"),
    [
        (Act(action=PromoteMember(MemberId(1)), reason=Reason.LEARNER_READY), 600, True),
        (EXPECTED, 600, True),
        (Wait(reason=Reason.REPLACEMENT_EXPECTED), 0, False),
        (Refuse(reason=Reason.QUORUM_LOST), 9, True),
        (Refuse(reason=Reason.QUORUM_LOST), 10, False),
        (Refuse(reason=Reason.RECORD_UNUSABLE), 0, False),
        (Settled(), 0, False),
    ],
)
def test_a_run_ends_when_nothing_is_left_to_wait_for(decision: Decision, lasted_s: float, *, goes_on: bool) -> None:
    assert (PollIntervals().delay_after(a_view(), POLICY, decision, lasted_s) is not None) is goes_on


def test_a_run_continues_to_retry_a_hook_after_a_failed_call() -> None:
    view = replace(a_view(), this_run=ThisRun(has_hooks_to_retry=True))
    assert PollIntervals().delay_after(view, POLICY, Settled()) == PollIntervals().aws_cache_time
