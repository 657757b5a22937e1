"""The release's archive is what a machine with a way to it gets, and only the very one."""

import hashlib
import http.server
import io
import tarfile
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED, TESTED
from tools import etcd as tools

DEFAULT = TESTED[RECOMMENDED]


@pytest.fixture
def archive(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[bytes]:
    """An archive laid out as upstream's, on a server in the place of GitHub."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz") as tar:
        for name in ("etcd", "etcdctl", "etcdutl"):
            program = tarfile.TarInfo(f"etcd-v{DEFAULT}-linux-amd64/{name}")
            program.mode = 0o755
            tar.addfile(program)

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.end_headers()
            self.wfile.write(packed.getvalue())

        def log_message(self, format: str, *args: object) -> None: ...  # noqa: A002 - its name there

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        monkeypatch.setattr(tools, "_ARCHIVE", f"http://127.0.0.1:{server.server_port}/{{0}}/{{1}}")
        monkeypatch.setattr(tools, "FOLDER", tmp_path / "etcd")
        yield packed.getvalue()
        server.shutdown()


def test_an_archive_with_the_known_checksum_is_unpacked_once(archive: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    known = dict.fromkeys(("amd64", "arm64"), hashlib.sha256(archive).hexdigest())
    monkeypatch.setattr(tools, "known_sha256", lambda _: known)
    folder = tools.etcd()
    assert folder.name == DEFAULT
    assert {path.name for path in folder.iterdir()} == {"etcd", "etcdctl", "etcdutl"}
    monkeypatch.setattr(tools, "_ARCHIVE", "http://127.0.0.1:1/")
    assert tools.etcd(exact=True) == folder


@pytest.mark.parametrize(
    ("name", "message"), [("3.4.45", ""), ("3.4.23-debian", "etcd 3.4.23, from Debian; the release is 3.4.45\n")]
)
def test_only_a_substitute_for_the_release_is_reported(tmp_path, monkeypatch, capsys, name, message):
    def fetch(folder, *_):
        (folder / "bin").mkdir()
        return name

    monkeypatch.setattr(tools, "FOLDER", tmp_path)
    monkeypatch.setattr(tools, "_download", fetch)
    tools.etcd("3.4.45")
    assert capsys.readouterr().err == message


def test_another_archive_is_refused(archive: bytes, tmp_path: Path) -> None:
    with pytest.raises(ValueError, match=f"SHA-256 is {hashlib.sha256(archive).hexdigest()}, expected "):
        tools._download(tmp_path, DEFAULT, "", "arm64")
    assert not (tmp_path / "bin").exists()


def test_go_writes_its_telemetry_below_the_project_and_reads_the_users_settings(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    for name in ("XDG_CONFIG_HOME", "GOENV"):
        monkeypatch.delenv(name, raising=False)
    program = tmp_path / "go"
    program.write_text('#!/bin/sh\necho "$XDG_CONFIG_HOME"\necho "$GOENV"\n')
    program.chmod(0o755)

    folder, settings = tools.run_tool(tmp_path, str(program)).splitlines()
    assert (folder, settings) == (str(tools.FOLDER.with_name("go-config")), f"{tmp_path}/.config/go/env")
