"""Compresses the programs in user data, with the same result in each supported Python."""

import base64
import gzip
import io


def gzip_base64(text: str) -> str:
    """Return the text compressed with gzip, in base64."""
    # Other user data would replace the members. Python's version changes the default level, and gzip.compress's header.
    compressed = io.BytesIO()
    with gzip.GzipFile(fileobj=compressed, mode="wb", compresslevel=9, mtime=0) as file:
        file.write(text.encode())
    return base64.b64encode(compressed.getvalue()).decode()
