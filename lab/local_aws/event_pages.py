"""Keeps the pages of DescribeStackEvents from overlapping while a stack gets new events.

MiniStack's token is an offset from the newest event, so each new event shifts the pages. The CDK CLI stops reading at
the first event that it has seen already, and would miss the older ones, such as the cause of a rollback.
"""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

from typing import Any, Final

from ministack.services.cloudformation import handlers

_PAGE_SIZE: Final = 100


def install() -> None:
    """Put the paging into MiniStack's CloudFormation."""
    page_by_offset = handlers._page

    def page(items: list[Any], parameters: dict[str, Any], action: str, *args: int, **kwargs: int) -> object:
        if action == "DescribeStackEvents":
            return _page_by_event_id(items, handlers._p(parameters, "NextToken"))
        return page_by_offset(items, parameters, action, *args, **kwargs)

    handlers._page = page


def _page_by_event_id(events: list[dict[str, str]], token: str) -> tuple[list[dict[str, str]], str, object]:
    """Return the page whose first event has the token as its id, the XML of the next token, and any error."""
    event_ids = [event["EventId"] for event in events]
    if token and token not in event_ids:
        return [], "", handlers._error("ValidationError", "Invalid NextToken")

    start = event_ids.index(token) if token else 0
    end = start + _PAGE_SIZE
    next_token_xml = f"<NextToken>{event_ids[end]}</NextToken>" if end < len(events) else ""
    return events[start:end], next_token_xml, None
