"""The duration of a pause, as people type it, and when ``resume`` waits for a pause."""

from datetime import UTC, datetime, timedelta

import pytest

from etcd_aws.client.pause import _duration, resume
from etcd_aws.errors import NotFoundError
from etcd_aws_cluster.api.parameters import timed_request
from tests.fakes.fake_clock import FakeClock
from tests.fakes.fake_session import ScriptedSession
from tests.support.aws_stubs import asg


@pytest.mark.parametrize("text", ["1h30m", "1H 30M", " 90m ", "90min", "1 hour 30 minutes"])
def test_a_duration_can_be_typed_in_several_ways(text: str) -> None:
    assert _duration(text).total_seconds() == 90 * 60


def test_resume_refuses_a_mistyped_name_without_waiting():
    session = ScriptedSession()
    session["ssm"].add_client_error("get_parameter_history", "ParameterNotFound")
    session["autoscaling"].add_response("describe_auto_scaling_groups", {"AutoScalingGroups": []})
    clock = FakeClock()

    with pytest.raises(NotFoundError, match="there is no Auto Scaling group order "):
        resume(session, "order", clock)
    assert clock.slept == []


@pytest.mark.parametrize("is_first_read_late", [False, True])
def test_resume_ends_a_pause_and_needs_the_group_only_after_a_late_read(is_first_read_late):
    session = ScriptedSession()
    clock = FakeClock()
    now = datetime.fromtimestamp(clock.now(), UTC)
    if is_first_read_late:
        session["ssm"].add_client_error("get_parameter_history", "ParameterNotFound")
        session["autoscaling"].add_response("describe_auto_scaling_groups", asg())
    value = timed_request(now + timedelta(hours=1), "disk test")
    version = {"Value": value, "LastModifiedDate": now, "LastModifiedUser": "alice"}
    session["ssm"].add_response("get_parameter_history", {"Parameters": [version]})
    session["ssm"].add_response("put_parameter", {"Version": 2})

    assert "The controller resumes" in resume(session, "orders", clock)
    session["ssm"].assert_no_pending_responses()
