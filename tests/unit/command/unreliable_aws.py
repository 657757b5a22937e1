"""A boto3 session for ``CommandHarness`` in which one call fails, loses its response, or returns the previous value."""

import io
import json
from copy import deepcopy
from enum import Enum
from functools import partial
from types import SimpleNamespace
from typing import NamedTuple

from botocore.exceptions import ConnectionClosedError

from tests.fakes.fake_session import NO_EVENTS, aws_error
from tests.support.command_harness import CONTROLLER

_READS = ("describe", "get", "list", "filter", "head", "download")
_WRITING_EVENTS = frozenset({"take", "free_space", "bring_back"})
"""The requests with which the backup function and the repair function change something."""
_LATE_READS = ("get_parameter", "describe_parameters", "describe_auto", "describe_instance", "describe_stacks")
"""The reads of Parameter Store, Auto Scaling and CloudFormation. S3 and etcd are consistent."""


class CallFault(Enum):
    """What goes wrong with a call."""

    FAILS = "fails"
    LOSES_RESPONSE = "loses its response"
    IS_LATE = "returns the previous value"


class RecordedCall(NamedTuple):
    """A call of a command, and its position among all calls of that command."""

    number: int
    operation: str
    request: dict

    @property
    def is_read(self):
        if self.operation != "invoke":
            return self.operation.startswith(_READS)
        if self.request["FunctionName"] == CONTROLLER or self._takes_scheduled_snapshot:
            return False
        return self._event.keys().isdisjoint(_WRITING_EVENTS)

    @property
    def stores_snapshot(self):
        return self.operation == "copy" or "take" in self._event or self._takes_scheduled_snapshot

    @property
    def _takes_scheduled_snapshot(self):
        return self.request.get("FunctionName") == "etcd-backup-etcd" and not self._event

    @property
    def _event(self):
        return json.loads(self.request.get("Payload", "{}"))

    @property
    def faults(self):
        """The faults that make a difference. For the caller of a read, a lost response is just a failure."""
        if not self.is_read:
            return [CallFault.FAILS, CallFault.LOSES_RESPONSE]
        is_status = self.request.get("FunctionName") == "etcd-status-etcd"
        can_be_late = is_status or self.operation.startswith(_LATE_READS)
        return [CallFault.FAILS, CallFault.IS_LATE] if can_be_late else [CallFault.FAILS]


class UnreliableAws:
    """Passes calls to a cluster, with a fault in one of them.

    A fault stands for a call that has failed despite boto3's own retries.

    Attributes:
        calls: The command's calls so far.
        changes: The calls that have had an effect.
    """

    def __init__(self, cluster, faulty_call=None, fault=None):
        self.region_name = cluster.region_name
        self.profile_name = "default"
        self.exceptions = cluster.exceptions
        self.calls = []
        self.changes = []
        self._cluster = cluster
        self._faulty_call = faulty_call
        self._fault = fault
        self._earlier_results = []
        cluster.session = self
        self.events = NO_EVENTS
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
        """Record what the faulty read returns now, to return it late. Call this before anything changes."""
        if self._fault is CallFault.IS_LATE and len(self.calls) <= self._faulty_call.number:
            self._earlier_results.append(self._result_of(self._faulty_call))

    def _call(self, operation, *arguments, **request):
        call = RecordedCall(len(self.calls), operation, request)
        if not call.is_read:
            self.remember()
        self.calls.append(call)

        is_faulty = self._faulty_call is not None and call.number == self._faulty_call.number
        fault = self._fault if is_faulty else None
        if fault is CallFault.FAILS:
            code = "ServiceException" if operation == "invoke" else "InternalFailure"
            raise aws_error(code, 500)
        if fault is CallFault.IS_LATE:
            return self._previous_response(call)

        response = getattr(self._cluster, operation)(*arguments, **request)
        if not call.is_read:
            self.changes.append(call)
        if fault is CallFault.LOSES_RESPONSE:
            raise ConnectionClosedError(endpoint_url="aws")
        return response

    def _previous_response(self, call):
        result = self._previous_result(call)
        if result is None:
            raise self.exceptions.ParameterNotFound
        if call.operation == "invoke":
            return {"Payload": io.BytesIO(result)}
        return result

    def _previous_result(self, call):
        """Return what a read returned before its result last changed, or its current result if it never has."""
        current = self._result_of(call)
        if call.operation == "get_parameter" and current:
            return self._previous_version(call, current["Parameter"]["Version"])

        for earlier in reversed(self._earlier_results):
            if earlier != current:
                return earlier
        return current

    def _previous_version(self, call, version):
        if version == 1:
            return None
        return self._result_of(call._replace(request={"Name": f"{call.request['Name']}:{version - 1}"}))

    def _result_of(self, call):
        """Return a read's result in a form that can be compared. None stands for a missing parameter."""
        try:
            response = getattr(self._cluster, call.operation)(**call.request)
        except self.exceptions.ParameterNotFound:
            return None

        if call.operation == "invoke":
            return response["Payload"].read()
        return deepcopy(response)
