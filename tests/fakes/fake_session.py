"""A boto3 session whose clients get their responses from a function, and in which one call can go wrong.

Only the HTTP request is replaced. So boto3 still validates each request, retries it, paginates and waits.
"""

from copy import deepcopy
from enum import Enum
from types import SimpleNamespace
from typing import NamedTuple

import boto3.session
from botocore.exceptions import ClientError, ConnectionClosedError

_SESSION = boto3.session.Session("key", "secret", region_name="eu-west-1")


def aws_error(code, status, message=""):
    response = {"Error": {"Code": code, "Message": message}, "ResponseMetadata": {"HTTPStatusCode": status}}
    return ClientError(response, "Call")


class Failure(Enum):
    """What goes wrong with a call."""

    ONCE = "its first attempt fails"
    LOST_RESPONSE = "its first attempt loses the response"
    ALWAYS = "all its attempts fail"


class FaultyCall(NamedTuple):
    """A call by its position among all calls of a session, and what goes wrong with it."""

    number: int
    operation: str
    failure: Failure


class FakeSession:
    """Stands in for ``boto3.session.Session``. With a faulty call, patch ``time.sleep``: boto3 pauses before a retry.

    Args:
        respond: Gets an operation's model and the request. It returns the response, or raises an ``aws_error``.
    """

    region_name = _SESSION.region_name
    profile_name = "default"

    def __init__(self, respond, faulty_call=None):
        self._respond = respond
        self._faulty_call = faulty_call
        self._operations = []

    def client(self, service, **options):
        client = _SESSION.client(service, **options)
        client.meta.events.register("before-parameter-build", self._begin_call)
        client._endpoint._get_response = self._attempt
        return client

    def possible_faults(self):
        """Return each failure of each call so far. For the caller of a read, a lost response is just a failure."""
        assert self._operations
        return [
            FaultyCall(number, operation, failure)
            for number, operation in enumerate(self._operations)
            for failure in Failure
            if failure is not Failure.LOST_RESPONSE or not operation.startswith(("Describe", "Get", "Head", "List"))
        ]

    def _begin_call(self, model, params, context, **_):
        context["request"] = dict(params)
        if self._faulty_call and self._faulty_call.number == len(self._operations):
            context["failure"] = self._faulty_call.failure
        self._operations.append(model.name)

    def _attempt(self, _http_request, model, context):
        """Return what botocore expects of one attempt: the HTTP response with its parsed form, and a network error."""
        failure = context.get("failure")
        if failure is not Failure.ALWAYS:
            context["failure"] = None

        if failure in {Failure.ONCE, Failure.ALWAYS}:
            response = aws_error("InternalFailure", 500).response
        else:
            response = self._response(model, context["request"])
        if failure is Failure.LOST_RESPONSE:
            return None, ConnectionClosedError(endpoint_url="aws")

        status = response["ResponseMetadata"]["HTTPStatusCode"]
        return (SimpleNamespace(status_code=status, headers={}), response), None

    def _response(self, model, request):
        try:
            response = deepcopy(self._respond(model, request))  # botocore decodes policies and templates in it
        except ClientError as error:
            return error.response
        return response | {"ResponseMetadata": {"HTTPStatusCode": 200}}
