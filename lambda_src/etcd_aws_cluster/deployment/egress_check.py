"""The part of the preflight check that runs in the members' subnets: it tries to reach S3 and to download etcd.

It reports only problems that would stop the instances too. The instances have a different role, security group and list
of CAs. So a denied request, an unreachable private address and an unknown CA prove nothing.
"""

import hashlib
import ipaddress
import os
import socket
import time
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

import boto3
import requests
import urllib3
from botocore.exceptions import ClientError

from ..api.findings import UNREACHABLE
from ..aws.errors import CALL_ERRORS, error_code
from ..runtime.connect import CLIENT_CONFIG
from ..runtime.keep_active import ignore_keep_active
from ..runtime.telemetry import logger

if TYPE_CHECKING:
    from mypy_boto3_s3.client import S3Client

_TIMEOUTS_S = (3, 10)  # to connect to each address of a name, and to read
_DOWNLOAD_S = 30
_CHUNK_BYTES = 64 * 1024
_NOT_FOUND = {404, 410}
_REMEDY = "Check etcd:etcd_url and etcd:etcd_version"


@ignore_keep_active
def handle(event: Mapping[str, str], _context: object) -> Sequence[str]:
    """Try to reach S3, and then to download etcd's archive. Return the first problem in a list, or an empty list.

    The event's ``answer_to`` is the URL of the bucket to which custom resources send their responses.
    """
    url = os.environ["ETCD_URL"]  # empty if the download is not to be checked
    sha256 = os.environ["ETCD_SHA256"]

    problem = check_s3_access(event["answer_to"])
    if url and not problem:
        # Like the instances, use the original source only if the stack's copy is unusable.
        copy_url = os.environ.get("ETCD_COPY")
        is_copy_usable = copy_url and _check_archive(copy_url, sha256) is None
        if not is_copy_usable:
            problem = _check_archive(url, sha256)
    return [problem] if problem else []


def _check_archive(url: str, sha256: str) -> str | None:
    """Return what is certainly wrong with an archive in S3 or on a web server, or None."""
    if url.startswith("s3://"):
        return check_s3_archive(boto3.client("s3", config=CLIENT_CONFIG), url, sha256)
    return check_web_archive(url, sha256)


def check_s3_access(url: str) -> str | None:
    """Return a problem if S3 does not respond. The request is not signed, so an error response is a success too."""
    try:
        with curl_like_session() as session:
            session.get(url, timeout=_TIMEOUTS_S, allow_redirects=False)
    except requests.RequestException as error:
        return f"S3 {UNREACHABLE} at {url}: {type(error).__name__}"
    return None


def check_s3_archive(s3: S3Client, url: str, sha256: str) -> str | None:
    """Return what is certainly wrong with an archive in S3, or None."""
    bucket, _, key = url.removeprefix("s3://").partition("/")
    try:
        body = s3.get_object(Bucket=bucket, Key=key)["Body"]
        return _check_checksum(url, body.iter_chunks(_CHUNK_BYTES), sha256)
    except CALL_ERRORS as error:
        if isinstance(error, ClientError) and error_code(error).startswith("NoSuch"):
            code = error_code(error)
            return f"etcd's archive {url} does not exist: {code}. {_REMEDY}"
        _log_inconclusive(url, error)
    return None


def check_web_archive(url: str, sha256: str) -> str | None:
    """Return what is certainly wrong with an archive on a web server, or None."""
    safe_url = url.partition("?")[0]  # the query may be a signature, which must not be shown
    try:
        with curl_like_session() as session, session.get(url, timeout=_TIMEOUTS_S, stream=True) as response:
            if response.status_code in _NOT_FOUND:
                return f"etcd's archive {safe_url} does not exist: HTTP {response.status_code}. {_REMEDY}"
            if response.ok:
                return _check_checksum(safe_url, response.raw.stream(_CHUNK_BYTES, decode_content=False), sha256)
            _log_inconclusive(safe_url, f"HTTP {response.status_code}")
    except (requests.ConnectionError, requests.Timeout) as error:
        # Name the host of the request that failed. After a redirect, it differs from the URL's host.
        host = urlsplit(getattr(error.request, "url", url)).hostname or ""
        # The instances may trust other CAs, and a private host may admit only their security group.
        is_inconclusive = isinstance(error, requests.exceptions.SSLError) or _is_private(host)
        if not is_inconclusive:
            return (
                f"{host} {UNREACHABLE} ({type(error).__name__}), so etcd's archive cannot be downloaded from "
                f"{safe_url} (etcd:etcd_url)"
            )
        _log_inconclusive(safe_url, type(error).__name__)
    except (requests.RequestException, urllib3.exceptions.HTTPError) as error:
        _log_inconclusive(safe_url, type(error).__name__)
    return None


def curl_like_session() -> requests.Session:
    """Return a session that behaves like curl on the instances: it uses no proxy and no compression."""
    session = requests.Session()
    session.trust_env = False
    session.headers["Accept-Encoding"] = "identity"
    return session


def _check_checksum(url: str, chunks: Iterable[bytes], expected: str) -> str | None:
    """Return a problem if the download has the wrong checksum. A download that takes too long is not checked."""
    digest = hashlib.sha256()
    deadline = time.monotonic() + _DOWNLOAD_S
    for chunk in chunks:
        if time.monotonic() > deadline:
            _log_inconclusive(url, "the download is slow")
            return None
        digest.update(chunk)

    if digest.hexdigest() == expected:
        return None
    return (
        f"etcd's archive {url} has the SHA-256 {digest.hexdigest()}, expected {expected}. {_REMEDY}. The archive "
        "must be for the instances' processor. For your own build, set etcd:etcd_sha256"
    )


def _is_private(host: str) -> bool:
    """Whether a host has a private address. Such a host may admit the instances, but not this Lambda function."""
    try:
        address_infos = socket.getaddrinfo(host, None, socket.AF_INET)
    except OSError:
        return False  # the instances use the same DNS servers, so the name would not resolve for them either
    return any(not ipaddress.ip_address(address[0]).is_global for *_, address in address_infos)


def _log_inconclusive(url: str, reason: object) -> None:
    logger.warning("etcd's archive was not checked", extra={"url": url, "reason": str(reason)})
