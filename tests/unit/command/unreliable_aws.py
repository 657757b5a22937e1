"""A boto3 session for ``CommandHarness`` in which one call fails, loses its response, or returns the previous value."""

import io
import json
from copy import deepcopy
from enum import Enum
from functools import partial
from types import SimpleNamespace
from typing import NamedTuple

from botocore.exceptions import ConnectionClosedError

from tests.fakes.fake_session import aws_error
from tests.unit.command.toolbox import CONTROLLER

_LATE_READS = ("get_parameter", "describe_parameters", "describe_auto", "describe_instance", "describe_stacks")
"""The reads of Parameter Store, Auto Scaling and CloudFormation. S3 and etcd are consistent."""


class Fault(Enum):
    """What goes wrong with a call."""

    FAILS = "fails"
    LOSES_RESPONSE = "loses its response"
    IS_LATE = "returns the previous value"


class Call(NamedTuple):
    """A call of a command, and its position among all calls of that command."""

    number: int
    operation: str
    request: dict

    @property
    def is_read(self):
        if self.operation != "invoke":
            return self.operation.startswith(("describe", "get", "list", "filter", "head", "download"))
        runs_controller = self.request["FunctionName"] == CONTROLLER
        return not runs_controller and not self._event.keys() & {"take", "free_space", "bring_back"}

    @property
    def stores_snapshot(self):
        return self.operation == "copy" or "take" in self._event

    @property
    def _event(self):
        return json.loads(self.request.get("Payload", "{}"))

    @property
    def faults(self):
        """The faults that make a difference. For the caller of a read, a lost response is just a failure."""
        if not self.is_read:
            return [Fault.FAILS, Fault.LOSES_RESPONSE]
        is_status = self.request.get("FunctionName") == "etcd-status-etcd"
        can_be_late = is_status or self.operation.startswith(_LATE_READS)
        return [Fault.FAILS, Fault.IS_LATE] if can_be_late else [Fault.FAILS]


class UnreliableAws:
    """Passes calls to a cluster, with a fault in one of them.

    A fault stands for a call that has failed despite boto3's own retries.

    Attributes:
        calls: The command's calls so far.
        changes: The calls that have had an effect.
    """

    def __init__(self, cluster, faulty_call=None, fault=None):
        self.region_name = cluster.region_name
        self.exceptions = cluster.exceptions
        self.calls = []
        self.changes = []
        self._cluster = cluster
        self._faulty_call = faulty_call
        self._fault = fault
        self._earlier_results = []
        cluster.session = self
        cluster.on_step = self.remember

    def client(self, *_arguments, **_options):
        return self

    def get_paginator(self, operation):
        def paginate(**request):
            yield self._call(operation, **request)

        return SimpleNamespace(paginate=paginate)

    def __getattr__(self, operation):
        return partial(self._call, operation)

    def remember(self):
        """Note what the late read would return now. Call this before anything changes."""
        if self._fault is Fault.IS_LATE and len(self.calls) <= self._faulty_call.number:
            self._earlier_results.append(self._result_of(self._faulty_call))

    def _call(self, operation, *arguments, **request):
        call = Call(len(self.calls), operation, request)
        if not call.is_read:
            self.remember()
        self.calls.append(call)

        fault = self._fault if self._faulty_call and call.number == self._faulty_call.number else None
        if fault is Fault.FAILS:
            raise aws_error("ServiceException" if operation == "invoke" else "InternalFailure", 500)
        if fault is Fault.IS_LATE:
            return self._previous_response(call)

        response = getattr(self._cluster, operation)(*arguments, **request)
        if not call.is_read:
            self.changes.append(call)
        if fault is Fault.LOSES_RESPONSE:
            raise ConnectionClosedError(endpoint_url="aws")
        return response

    def _previous_response(self, call):
        current = self._result_of(call)
        if call.operation == "get_parameter" and current:
            version = current["Parameter"]["Version"]
            previous_version = call._replace(request={"Name": f"{call.request['Name']}:{version - 1}"})
            result = self._result_of(previous_version) if version > 1 else None
        else:
            result = next((earlier for earlier in reversed(self._earlier_results) if earlier != current), current)

        if result is None:
            raise self.exceptions.ParameterNotFound
        if call.operation == "invoke":
            return {"Payload": io.BytesIO(result)}
        return result

    def _result_of(self, call):
        """Return a read's result in a form that can be compared. None stands for a missing parameter."""
        try:
            response = getattr(self._cluster, call.operation)(**call.request)
        except self.exceptions.ParameterNotFound:
            return None
        return response["Payload"].read() if call.operation == "invoke" else deepcopy(response)
