"""The egress check, which refuses only what would stop the instances."""

import io
import socket

import pytest
from botocore.response import StreamingBody

from etcd_aws_cluster.deployment import egress_check
from etcd_aws_cluster.deployment.egress_check import _is_private, check_s3_access, check_s3_archive, check_web_archive
from tests.support.aws_stubs import SESSION, scripted
from tests.unit.deployment.archive_server import ARCHIVE, SHA256


def test_the_checksum_of_the_archive_is_compared_after_redirects(mirror: str) -> None:
    assert check_web_archive(f"{mirror}/302?/200", SHA256) is None
    assert f"has the SHA-256 {SHA256}, expected 0000" in check_web_archive(f"{mirror}/302?/200", "0" * 64)


def test_a_missing_archive_is_named_without_its_signature(mirror: str) -> None:
    assert f"{mirror}/404 does not exist: HTTP 404. Check etcd:etcd_url" in check_web_archive(
        f"{mirror}/404?secret", SHA256
    )


@pytest.mark.parametrize("status", [401, 403, 429, 503])
def test_a_server_that_denies_the_function_or_is_busy_proves_nothing(mirror: str, status: int) -> None:
    assert check_web_archive(f"{mirror}/{status}", "0" * 64) is None


def test_a_slow_download_proves_nothing(mirror: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(egress_check, "_DOWNLOAD_S", -1)
    assert check_web_archive(f"{mirror}/200", "0" * 64) is None


def test_only_a_public_host_has_to_respond(mirror: str, closed: str, monkeypatch: pytest.MonkeyPatch) -> None:
    assert check_web_archive(closed, SHA256) is None
    monkeypatch.setattr(egress_check, "_is_private", lambda _: False)
    assert check_web_archive(f"{mirror}/302?{closed}", SHA256).startswith("127.0.0.2 cannot be reached")


@pytest.mark.parametrize(
    ("address", "is_private"), [("10.1.2.3", True), ("100.64.0.1", True), ("140.82.112.3", False), ("", False)]
)
def test_addresses_of_a_vpc_are_private(monkeypatch: pytest.MonkeyPatch, address: str, *, is_private: bool) -> None:
    def resolve(*_: object) -> object:
        if not address:
            raise socket.gaierror
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (address, 0))]

    monkeypatch.setattr("socket.getaddrinfo", resolve)
    assert _is_private("mirror.example.com") is is_private


def test_any_response_shows_that_s3_is_reachable(mirror: str, closed: str) -> None:
    assert check_s3_access(f"{mirror}/403") is None
    assert check_s3_access(closed) == f"S3 cannot be reached at {closed}: ConnectionError"


def test_an_archive_in_s3_must_exist_and_be_right_unless_only_the_instances_may_read_it() -> None:
    s3 = SESSION.client("s3")
    with scripted(s3) as script:
        for content in (ARCHIVE, b"another"):
            body = StreamingBody(io.BytesIO(content), len(content))
            script.add_response("get_object", {"Body": body}, {"Bucket": "archives", "Key": "v3/etcd.tar.gz"})
        for code in ("NoSuchKey", "AccessDenied"):
            script.add_client_error("get_object", code)
        right, wrong, missing, denied = (check_s3_archive(s3, "s3://archives/v3/etcd.tar.gz", SHA256) for _ in range(4))
    assert right is None
    assert denied is None
    assert f"expected {SHA256}" in wrong
    assert "does not exist: NoSuchKey" in missing


@pytest.mark.parametrize(("copy", "source", "problems"), [(200, 404, 0), (404, 200, 0), (404, 404, 1)])
def test_either_the_stacks_copy_or_the_source_is_enough(mirror, monkeypatch, copy, source, problems):
    monkeypatch.setenv("ETCD_COPY", f"{mirror}/{copy}")
    monkeypatch.setenv("ETCD_URL", f"{mirror}/{source}")
    monkeypatch.setenv("ETCD_SHA256", SHA256)
    assert len(egress_check.handle({"answer_to": f"{mirror}/403"}, None)) == problems
