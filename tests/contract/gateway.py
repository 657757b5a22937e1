"""What tests need to call etcd's JSON gateway."""

from base64 import b64encode
from datetime import timedelta

ALL_KEYS = {"key": "AA==", "range_end": "AA=="}
CALL_TIMEOUT = timedelta(seconds=20)


def b64(data: bytes | str) -> str:
    """Encode a key or a value as the gateway expects it."""
    if isinstance(data, str):
        data = data.encode()
    return b64encode(data).decode()
