"""Puts Parameter Store's events on the event bus, which MiniStack does not.

https://docs.aws.amazon.com/systems-manager/latest/userguide/monitoring-systems-manager-event-examples.html
"""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

import json
from http import HTTPStatus
from typing import TYPE_CHECKING, Any

from ministack.services import ssm

if TYPE_CHECKING:
    from collections.abc import Callable


def install(put_event: Callable[[dict[str, Any]], None]) -> None:
    """Send an event for each parameter that is written."""
    put_parameter = ssm._put_parameter

    def put_and_announce(request: dict[str, Any]) -> Any:  # noqa: ANN401 - MiniStack's response
        response = put_parameter(request)
        status, _, body = response
        if status == HTTPStatus.OK:
            operation = "Create" if json.loads(body)["Version"] == 1 else "Update"
            detail = {"operation": operation, "name": request["Name"], "type": request.get("Type", "String")}
            put_event({"source": "aws.ssm", "detail-type": "Parameter Store Change", "resources": [], "detail": detail})
        return response

    ssm._put_parameter = put_and_announce
