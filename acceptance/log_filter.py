"""Checks that the real CloudWatch agent applies the hosts' filter to the journal. No real secret is planted."""

import time
from contextlib import suppress
from typing import Any

from acceptance.client import ClientFunction, put_request
from acceptance.names import CLUSTER
from acceptance.waiting import wait_until_resolved
from etcd_aws_cluster.api.names import member_log_group

KEY_PREFIX = "acceptance/log-filter/"
_KEY_LIKE_A_TOKEN = f"{KEY_PREFIX}simple_token:"
_HARMLESS_KEY = f"{KEY_PREFIX}harmless"
_NONEXISTENT_LEASE = 404
_TIMEOUT_S = 600


def check_log_filter(client: ClientFunction, logs: Any) -> None:  # noqa: ANN401 - boto3's client
    """Make etcd log a line that looks like a token, and then a harmless line. Only the second may arrive."""
    since_s = time.time() - _TIMEOUT_S  # the clocks may differ

    def missing_line() -> str | None:
        for key in (_KEY_LIKE_A_TOKEN, _HARMLESS_KEY):
            _fail_to_write(client, key)

        lines = _lines_from_journals(logs, since_s)
        if any(_KEY_LIKE_A_TOKEN in line for line in lines):
            raise RuntimeError("the CloudWatch agent has sent a line that looks like a login token")
        if any(_HARMLESS_KEY in line for line in lines):
            return None
        return "CloudWatch lacks etcd's warning of a failed write"

    wait_until_resolved(missing_line, _TIMEOUT_S)


def _fail_to_write(client: ClientFunction, key: str) -> None:
    """Each member logs the key of a write that it cannot apply."""
    with suppress(ConnectionError):
        client.transact(put_request(key, lease=_NONEXISTENT_LEASE))


def _lines_from_journals(logs: Any, since_s: float) -> list[str]:  # noqa: ANN401 - boto3's client
    paginator = logs.get_paginator("filter_log_events")
    pages = paginator.paginate(logGroupName=member_log_group(CLUSTER), startTime=int(since_s * 1000))
    return [event["message"] for event in pages.search("events[]") if not event["logStreamName"].endswith("-boot")]
