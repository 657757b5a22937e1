"""The questions of ``make acceptance`` that the lab cannot answer, with calls checked against AWS's models."""

import pytest
from botocore.exceptions import ClientError

from acceptance.permissions import missing_log_events, use_own_session
from tests.support.aws_stubs import SESSION, scripted


@pytest.mark.parametrize("events", [[], [{"message": "run"}]])
def test_a_log_without_new_events_is_a_problem(events):
    logs = SESSION.client("logs")
    with scripted(logs) as script:
        script.add_response("filter_log_events", {"events": events}, {"logGroupName": "log", "startTime": 5000})
        assert (missing_log_events(logs, "log", 5) is None) == bool(events)


def ask_with(denied):
    ssm, session = SESSION.client("ssm"), {"SessionId": "operator-1"}
    with scripted(ssm) as script:
        script.add_response("describe_sessions", {})
        script.add_response("start_session", session)
        for call in ("resume_session", "terminate_session"):
            if call == denied:
                script.add_client_error(call, "AccessDeniedException")
            else:
                script.add_response(call, session, session)
        return use_own_session(ssm, ssm, "i-1")


def test_the_operator_resumes_and_terminates_its_session():
    assert ask_with(None).endswith("its own session operator-1")


@pytest.mark.parametrize("call", ["resume_session", "terminate_session"])
def test_a_denial_for_the_own_session_fails_the_step(call):
    with pytest.raises(ClientError, match="AccessDenied"):
        ask_with(call)
