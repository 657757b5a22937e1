"""Handles the daily invocation that keeps Lambda from making an idle function inactive."""

import functools
from collections.abc import Callable
from typing import Any

from ..api.handlers import KEEP_ACTIVE_REQUEST


def ignore_keep_active[Response](handler: Callable[[Any, Any], Response]) -> Callable[[Any, Any], Response | None]:
    """Make a handler return at once for ``KEEP_ACTIVE_REQUEST``, without calling AWS or etcd."""

    @functools.wraps(handler)
    def handle(event: object, context: object) -> Response | None:
        if event == KEEP_ACTIVE_REQUEST:
            return None
        return handler(event, context)

    return handle
