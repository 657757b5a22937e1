"""The custom resource that cancels an attached group's instance refresh when the stack is deleted."""

from unittest.mock import Mock

import pytest
from botocore.exceptions import ReadTimeoutError

from etcd_aws_cluster.deployment import refresh_cancellation, rehearsal
from tests.fakes.fake_session import FakeSession, aws_error

PROPERTIES = {"ServiceToken": "arn", "AttachedGroup": "legacy"}
CANCELLATION = ("CancelInstanceRefresh", {"AutoScalingGroupName": "legacy"})
THROTTLED = aws_error("Throttling", 400)


def request(request_type):
    return {
        "RequestType": request_type,
        "LogicalResourceId": "RefreshCancellation",
        "ResourceProperties": PROPERTIES,
        "OldResourceProperties": PROPERTIES,
    }


@pytest.fixture
def send(monkeypatch, slept):
    """Return a function that sends a request, expects success, and returns the calls to AWS, which fail with errors."""

    def send(request_type, errors=()):
        calls = []
        remaining_errors = list(errors)

        def respond(operation, parameters):
            calls.append((operation.name, parameters))
            if remaining_errors:
                raise remaining_errors.pop(0)
            return {"InstanceRefreshId": "1"}

        response = Mock()
        monkeypatch.setattr("etcd_aws_cluster.aws.custom_resource.respond", response)
        monkeypatch.setattr(refresh_cancellation, "shared_session", lambda: FakeSession(respond))

        rehearsal.handle(request(request_type), None)

        response.assert_called_once()
        assert response.call_args.kwargs["problem"] == ""
        return calls

    return send


def test_a_deletion_cancels_the_refresh_and_does_not_wait(send, slept):
    assert send("Delete") == [CANCELLATION]
    assert slept == []


@pytest.mark.parametrize("request_type", ["Create", "Update"])
def test_a_deployment_cancels_no_refresh(send, request_type):
    assert send(request_type) == []


@pytest.mark.parametrize("error", [THROTTLED, aws_error("ResourceContention", 500)], ids=["throttled", "busy"])
def test_a_call_that_fails_several_times_is_repeated_until_it_succeeds(send, error):
    assert send("Delete", [error] * 6) == [CANCELLATION] * 7


ERRORS = {
    "no refresh": aws_error("ActiveInstanceRefreshNotFound", 400),
    "denied": aws_error("AccessDenied", 403),
    "throttled": THROTTLED,
    "deleted group": aws_error("ValidationError", 400, "AutoScalingGroup name not found"),
    "timeout": ReadTimeoutError(endpoint_url="autoscaling"),
    "malformed response": KeyError("CancelInstanceRefreshResult"),
}


@pytest.mark.parametrize("error", ERRORS.values(), ids=ERRORS)
def test_a_failing_call_never_fails_the_deletion(send, slept, error):
    assert CANCELLATION in send("Delete", [error] * 100)
    assert sum(slept) < 120
