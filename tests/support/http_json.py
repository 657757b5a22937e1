"""Reads JSON from a server that a test has started."""

import json
import ssl
import urllib.error
import urllib.request
from typing import Any


def fetch_json(url: str, body: object = None, *, timeout_s: float, context: ssl.SSLContext | None = None) -> Any:
    """Send a GET request, or a POST request if there is a body, and return the parsed response."""
    data = None if body is None else json.dumps(body).encode()
    try:
        with urllib.request.urlopen(url, data, timeout_s, context=context) as response:  # noqa: S310 - HTTP or HTTPS
            return json.load(response)
    except urllib.error.HTTPError as error:
        error.close()  # otherwise a caller that retries gets a ResourceWarning, which fails its test
        raise
