"""The command that renews the list of etcd's releases, against a server in the place of GitHub."""

from __future__ import annotations

import hashlib
import http.server
import json
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from tools import etcd_releases as tools


def sha256(name: str) -> str:
    return hashlib.sha256(name.encode()).hexdigest()


def sums(version: str, *processors: str, mark: str = " ") -> str:
    """A release's SHA256SUMS: other systems and processors, and the sources."""
    names = [f"etcd-v{version}-darwin-arm64.zip", f"etcd-v{version}.tar.gz"]
    names += [f"etcd-v{version}-linux-{processor}.tar.gz" for processor in (*processors, "ppc64le", "s390x")]
    return "".join(f"{sha256(name)} {mark}{name}\n" for name in sorted(names))


def listed(*versions: str) -> str:
    names = [f"etcd-v{version}-linux-{processor}.tar.gz" for version in versions for processor in ("amd64", "arm64")]
    return "".join(f"{sha256(name)}  {name}\n" for name in names)


@pytest.fixture
def github(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[dict[str, str]]:
    """What the server has, by path."""
    files: dict[str, str] = {}

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200 if self.path in files else 404)
            self.end_headers()
            self.wfile.write(files.get(self.path, "Not Found").encode())

        def log_message(self, format: str, *args: object) -> None: ...  # noqa: A002 - its name there

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        monkeypatch.setattr(tools, "_RELEASES", f"{url}/releases")
        monkeypatch.setattr(tools, "SHA256SUMS", f"{url}/v{{0}}/SHA256SUMS")
        monkeypatch.setattr(tools, "LIST", tmp_path / "list")
        (tmp_path / "list").write_text(listed("3.6.9", "3.7.0"))
        monkeypatch.setattr(tools, "DATES", tmp_path / "dates")
        (tmp_path / "dates").write_text("3.6.9  2026-03-20\n3.7.0  2026-07-08\n")
        yield files
        server.shutdown()


def publish(files: dict[str, str], *versions: str, **more: bool) -> None:
    releases = json.loads(files.get("/releases", "[]"))
    fields = {"draft": False, "prerelease": False, "published_at": "2026-08-01T19:05:30Z", **more}
    releases += [{"tag_name": f"v{version}", **fields} for version in versions]
    files["/releases"] = json.dumps(releases)
    files.update({f"/v{version}/SHA256SUMS": sums(version, "amd64", "arm64") for version in versions})


def test_new_releases_of_the_lists_minor_versions_are_added_in_order(
    github: dict[str, str], tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    publish(github, "3.8.0", "3.7.1", "3.7.0", "3.6.11", "3.6.10", "3.6.9", "3.6.8", "3.4.45")
    publish(github, "3.7.2-rc.0", "3.7.3", prerelease=True)
    github["/v3.7.1/SHA256SUMS"] = sums("3.7.1", "amd64", "arm64", mark="*")  # as on Windows and some others
    tools.main()
    assert (tmp_path / "list").read_text() == listed("3.6.9", "3.6.10", "3.6.11", "3.7.0", "3.7.1")
    assert (tmp_path / "dates").read_text().splitlines() == [
        "3.6.9  2026-03-20",
        "3.6.10  2026-08-01",
        "3.6.11  2026-08-01",
        "3.7.0  2026-07-08",
        "3.7.1  2026-08-01",
    ]
    said = capsys.readouterr().out.splitlines()
    assert said[0].startswith("etcd 3.8.0 is out.")
    assert said[1:3] == ["etcd-v3.6.10-linux-amd64.tar.gz", "etcd-v3.6.10-linux-arm64.tar.gz"]
    tools.main()
    assert capsys.readouterr().out.endswith("no new release\n")


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        (sums("3.7.1", "amd64"), "expected etcd-v3.7.1-linux-amd64.tar.gz, etcd-v3.7.1-linux-arm64.tar.gz"),
        ("<html>", "has no archive"),
        (None, "404"),
    ],
)
def test_a_release_without_both_checksums_changes_nothing(
    github: dict[str, str], tmp_path: Path, text: str | None, problem: str
) -> None:
    publish(github, "3.6.10", "3.7.1")
    if text is None:
        del github["/v3.7.1/SHA256SUMS"]
    else:
        github["/v3.7.1/SHA256SUMS"] = text
    with pytest.raises(SystemExit, match=problem):
        tools.main()
    assert (tmp_path / "list").read_text() == listed("3.6.9", "3.7.0")


def test_a_listed_checksum_that_differs_from_the_published_one_is_an_error(
    github: dict[str, str], tmp_path: Path
) -> None:
    publish(github, "3.7.0")
    github["/v3.7.0/SHA256SUMS"] = sums("3.7.0", "amd64", "arm64").replace(
        sha256("etcd-v3.7.0-linux-arm64.tar.gz"), "0" * 64
    )
    with pytest.raises(SystemExit, match=r"etcd-v3.7.0-linux-arm64.tar.gz: the list has .*, the release 0000"):
        tools.main()
    assert (tmp_path / "list").read_text() == listed("3.6.9", "3.7.0")
