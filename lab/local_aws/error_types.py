"""Reports a function's exception by the name of its class, as Lambda does. MiniStack has one type for all of them.

The command decides by that type: https://docs.aws.amazon.com/lambda/latest/dg/python-exceptions.html
"""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

import re
from typing import Any

from ministack.services import lambda_svc


def install() -> None:
    """Wrap MiniStack's invocation of Python functions."""
    execute = lambda_svc._execute_function_warm

    def execute_with_error_type(function: dict[str, Any], event: object, request_id: str) -> dict[str, Any]:
        result: dict[str, Any] = execute(function, event, request_id)
        if result.get("error") and result["body"]["errorType"] == "Runtime.HandlerError":
            class_name = _exception_class(result.get("log", ""), result["body"]["errorMessage"])
            if class_name:
                result["body"]["errorType"] = class_name
        return result

    lambda_svc._execute_function_warm = execute_with_error_type


def _exception_class(log: str, message: str) -> str | None:
    """Return the class from the traceback at the end of the log. A process that was killed has left none."""
    last_line = re.search(rf"^(?:\S+\.)?(\w+)(?:: {re.escape(message)})?\n\Z", log, re.MULTILINE)
    return last_line[1] if last_line else None
