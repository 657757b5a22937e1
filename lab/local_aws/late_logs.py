"""Keeps an invocation that outlives its stack from creating its log group again.

The lab deletes a stack within seconds, so a function can still be running then. MiniStack writes all of its lines only
when the invocation ends, which can be after a test has cleaned up.
"""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

from typing import Any

from ministack.services import cloudwatch_logs, lambda_svc


def install() -> None:
    """Drop the lines of an invocation if both its function and its log group are deleted."""
    emit = lambda_svc._emit_lambda_logs

    def emit_unless_deleted(function: dict[str, Any], *arguments: Any, **options: Any) -> None:
        config = function.get("config") or function
        logging = config.get("LoggingConfig") or {}
        if config["FunctionName"] in lambda_svc._functions or logging.get("LogGroup") in cloudwatch_logs._log_groups:
            emit(function, *arguments, **options)

    lambda_svc._emit_lambda_logs = emit_unless_deleted
