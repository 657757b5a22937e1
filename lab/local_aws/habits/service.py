"""Puts the habits into MiniStack."""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

import logging
import re
import threading
import time
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import unquote, urlencode

from ministack.core.iam_actions import extract_iam_action
from ministack.services import lambda_svc, sts

from ..faults import failure
from .failing_calls import FailingCalls
from .inactive_functions import InactiveFunctions
from .late_permissions import LatePermissions
from .late_reads import LateReads
from .model import OBSERVER_SESSION, Call, Habits
from .slow_instances import SlowInstances

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from contextlib import AbstractContextManager

    from ..computers import Computers
    from ..faults import Fault, Handler, Response
    from ..simulator import Simulator
    from .model import Strike

_LOGGER: Final = logging.getLogger("lab.habits")
_SAMPLE_EACH_S: Final = 0.1
_ACCESS_KEY: Final = re.compile(r"Credential=([^/]+)/")
_SESSION: Final = re.compile(r":assumed-role/(?P<role>[^/]+)/(?P<name>.+)")
_INVOKED_FUNCTION: Final = re.compile(r"/functions/(?:.*:function:)?([^/:]+).*/invocations")
_CDK_USER_AGENT: Final = "aws-sdk-js/"


class BadHabits:
    """The habits of one lab. None is enabled at first.

    Args:
        scope: pins MiniStack's account and region around whatever happens outside of a request.
    """

    def __init__(
        self, simulator: Simulator, computers: Computers, scope: Callable[[], AbstractContextManager[None]]
    ) -> None:
        self._simulator = simulator
        self._scope = scope
        self._habits = Habits()
        self._failing_calls = FailingCalls(self._habits)
        self._inactive_functions = InactiveFunctions(self._habits)
        self._late_permissions = LatePermissions(self._habits)
        self._late_reads = LateReads(self._habits, simulator)
        self._slow_instances = SlowInstances(self._habits, computers.is_on_failed_host)

    @property
    def strikes(self) -> list[Strike]:
        """What the habits have done, oldest first."""
        return self._habits.strikes

    def install(self) -> None:
        """Patch the services, and begin to record their past. Call this after the lab's other patches."""
        self._late_reads.install()
        self._late_permissions.install()
        self._simulator.pace.delay_s = self._slow_instances.delay_s
        threading.Thread(target=self._sample_forever, daemon=True, name="habits").start()

    def enable(self, request: dict[str, Any]) -> None:
        """Enable the habits that a request to the control API names, and disable the others."""
        self._habits.enable(**request)
        self._failing_calls.forget()
        with self._scope():
            self._inactive_functions.deactivate_some(_functions_in_a_vpc())
        self._sample()

    def wrap(self, service: str, handler: Handler) -> Handler:
        """Return a handler of MiniStack's whose calls can fail or be late."""

        async def wrapped(
            method: str, path: str, headers: Mapping[str, str], body: bytes, query: Mapping[str, Any]
        ) -> Response:
            caller = _caller(headers, query)
            if caller is None:
                return await handler(method, path, headers, body, query)

            call = Call(*caller, service, extract_iam_action(service, method, path, headers, body, query) or service)
            fault = self._refused_invocation(call, path, headers) or self._failing_calls.fault_for(call)
            if fault and not fault.after:
                return failure(fault, service, headers)

            with self._late_reads.during(call):
                response = await handler(method, path, headers, body, query)
            return failure(fault, service, headers) if fault else response

        return wrapped

    def _refused_invocation(self, call: Call, path: str, headers: Mapping[str, str]) -> Fault | None:
        function = _INVOKED_FUNCTION.search(unquote(path))
        is_queued = headers.get("x-amz-invocation-type") == "Event"
        if call.service != "lambda" or function is None or is_queued:
            return None
        return self._inactive_functions.fault_for(call, function[1])

    def _sample_forever(self) -> None:
        while True:
            time.sleep(_SAMPLE_EACH_S)
            try:
                self._sample()
            except Exception:
                _LOGGER.exception("bad habits: the present state could not be recorded")

    def _sample(self) -> None:
        with self._scope():
            self._late_reads.sample()
            self._late_permissions.sample()


def _caller(headers: Mapping[str, str], query: Mapping[str, Any]) -> tuple[str, str] | None:
    """Return the role and the access key of a request, or None if the habits spare its caller.

    They spare the lab's own checks, and the CDK CLI, which is not ours to fix. CloudFormation, which retries on AWS,
    makes no calls in the lab. The calls of the custom resources are struck.
    """
    # A presigned request has the access key in its query.
    authorization = headers.get("authorization") or urlencode(query, doseq=True, safe="/")
    access_key = _ACCESS_KEY.search(authorization)
    if access_key is None or _CDK_USER_AGENT in headers.get("user-agent", ""):
        return None
    session = _SESSION.search(sts._sessions.get(access_key[1], {}).get("Arn", ""))
    if session is None or session["name"] == OBSERVER_SESSION:
        return None
    return session["role"], access_key[1]


def _functions_in_a_vpc() -> list[str]:
    functions = list(lambda_svc._functions.items())
    return [name for name, function in functions if (function["config"].get("VpcConfig") or {}).get("SubnetIds")]
