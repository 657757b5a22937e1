"""The agent's file, started as on a host: with the host's Python and nothing installed.

Also tests bootstrap_agent/bundle_main.py.
"""

import filecmp
import os
import shutil
import signal
import ssl
import stat
import subprocess
import zipfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from bootstrap_agent.build import CACHE, HERE, SERVICES, build, without_comments
from tests.fakes.fake_host_aws import INSTANCE, FakeAws, FakeAwsServer, parameter
from tests.support.agent_authority import Authority, key_pem, new_key
from tests.support.agent_host import AgentHost
from tests.support.agent_records import a_record, an_entry, two_others
from tests.support.host_pythons import host_pythons
from tests.support.real_etcd import eventually

LISTED = parameter(a_record(an_entry(), *two_others()))
OLDEST = host_pythons()[0]


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return build(tmp_path_factory.mktemp("built") / "etcd-aws-agent.pyz")


@pytest.fixture
def bundle(built: Path, tmp_path: Path) -> Path:
    """The bundle in a folder of its own, as it comes from a download."""
    folder = tmp_path / "opt"
    folder.mkdir()
    return Path(shutil.copy(built, folder))


def start(host: AgentHost, python: str, bundle: Path | str, *arguments: str) -> subprocess.Popen[str]:
    environment = {**host.env, "PATH": os.environ["PATH"]}
    command = [python, str(bundle), *arguments]
    return subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def end(process: subprocess.Popen[str]) -> tuple[int, str]:
    """Wait for the end; return exit code and log."""
    _, log = process.communicate(timeout=60)
    return process.returncode, log


def process_state(pid):
    """Return the kernel's letter for the state of a process, which is S while it sleeps."""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]


def unpacked(bundle: Path) -> list[Path]:
    return [path for path in bundle.parent.iterdir() if path != bundle]


@pytest.fixture
def ca(aws: FakeAws, host: AgentHost, tmp_path: Path) -> Iterator[Path]:
    """Let Parameter Store use TLS. Returns the file with its CA, which no host trusts."""
    authority, key = Authority(), new_key()
    certificate = tmp_path / "server.pem"
    certificate.write_text(authority.issue(key.public_key(), "ssm", ["127.0.0.1"]) + key_pem(key))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    server = FakeAwsServer(aws, tls=context)
    host.env["AWS_ENDPOINT_URL_SSM"] = aws.url
    (tmp_path / "ca.pem").write_text(authority.pem)
    yield tmp_path / "ca.pem"
    server.close()


@pytest.mark.parametrize("python", host_pythons())
def test_the_bundle_runs_and_trusts_only_known_cas(
    python: str, bundle: Path, host: AgentHost, aws: FakeAws, ca: Path
) -> None:
    aws.ssm = [LISTED]
    host.env.update(AGENT_DEADLINE_S="0.1", AWS_CA_BUNDLE="")  # with an empty one, botocore verifies nothing

    code, log = end(start(host, python, bundle))
    assert code == 13
    assert "certificate verify failed" in log.lower()
    (folder,) = unpacked(bundle)

    host.env["AWS_CA_BUNDLE"] = str(ca)
    assert end(start(host, python, bundle))[0] == 0
    assert host.peers_variables()["ETCD_NAME"] == INSTANCE
    assert unpacked(bundle) == [folder]


def test_concurrent_first_starts_leave_one_world_readable_folder(bundle: Path, host: AgentHost) -> None:
    (bundle.parent / ".unpacking-dead" / "lib").mkdir(parents=True)  # left by a start that was killed
    old_umask = os.umask(0o022)
    try:
        started = [start(host, OLDEST, bundle, "--help") for _ in range(4)]
    finally:
        os.umask(old_umask)

    assert [end(process) for process in started] == [(0, "")] * 4
    (folder,) = (path for path in unpacked(bundle) if path.name != ".unpacking-dead")
    modes = {stat.S_IMODE(path.stat().st_mode) for path in (folder, *folder.rglob("*"))}
    assert modes == {0o755, 0o644}


def test_the_bundle_runs_from_a_read_only_folder(bundle: Path, host: AgentHost, tmp_path: Path) -> None:
    scratch = tmp_path / "scratch"
    scratch.mkdir()
    host.env["TMPDIR"] = str(scratch)
    # Even root cannot make a folder in /proc, where the archive then seems to be.
    with bundle.open("rb") as file:
        process = start(host, OLDEST, f"/proc/{os.getpid()}/fd/{file.fileno()}", "--help")
        assert end(process) == (0, "")

    assert list(scratch.iterdir()) == []


def test_a_proxy_stops_on_sigterm(bundle: Path, host: AgentHost, aws: FakeAws) -> None:
    aws.ssm = [LISTED]
    host.env["PROXY_ASG"] = "etcd"
    process = start(host, OLDEST, bundle, "--watch", "3600")
    assert process.stderr
    while "event=watching" not in process.stderr.readline():
        assert process.poll() is None

    # Python handles a signal that arrives just before a sleep only after that sleep.
    eventually(lambda: process_state(process.pid) == "S")
    process.send_signal(signal.SIGTERM)

    assert end(process)[0] == 0
    assert host.peers_variables()["ETCD_PROXY"] == "on"


def test_the_build_is_reproducible(built: Path, tmp_path: Path) -> None:
    assert build(tmp_path / "deeper" / "again.pyz").read_bytes() == built.read_bytes()


def test_hidden_files_and_copies_do_not_change_the_bundle(
    built: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    sources = shutil.copytree(HERE, tmp_path / "sources")
    package = sources / "etcd_aws_agent"
    (package / "._run.py").write_bytes(b"\x00\x05\x16\x07\xff")  # macOS's metadata, which is not UTF-8
    (package / ".AppleDouble").mkdir()
    for name in ("run 2.py", "run.sync-conflict.py", ".AppleDouble/run.py"):
        shutil.copy(package / "run.py", package / name)
    monkeypatch.setattr("bootstrap_agent.build.HERE", sources)

    assert filecmp.cmp(build(tmp_path / "again.pyz"), built, shallow=False)


def test_windows_builds_the_same_bundle(built: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr("sys.platform", "win32")
        on_windows = build(tmp_path / "windows.pyz")

    assert filecmp.cmp(on_windows, built, shallow=False)


def test_a_wheel_that_is_missing_from_the_cache_is_downloaded_again(
    built: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    incomplete_cache = shutil.copytree(CACHE, tmp_path / "cache", ignore=shutil.ignore_patterns("botocore-*", ".*"))
    monkeypatch.setattr("bootstrap_agent.build.CACHE", incomplete_cache)
    monkeypatch.setenv("PIP_NO_INDEX", "true")
    monkeypatch.setenv("PIP_FIND_LINKS", " ".join(folder.as_uri() for folder in CACHE.glob("[!.]*")))

    assert filecmp.cmp(build(tmp_path / "again.pyz"), built, shallow=False)


def test_a_changed_comment_does_not_change_the_bundle() -> None:
    commented = '''"""A module."""

# Why.
def join(words):  # all of them
    """Join them."""

    return """

# no comment""" + ("#"  # nor this
        # in between
        .join(words))
'''
    code = '''""
def join(words):
    ""
    return """

# no comment""" + ("#"
        .join(words))
'''
    assert without_comments(commented) == without_comments(code) == code


def test_the_bundle_has_service_models_and_licences_but_no_compiled_code(built: Path) -> None:
    names = zipfile.ZipFile(built).namelist()

    assert {name.split("/")[3] for name in names if name.endswith("/service-2.json.gz")} == set(SERVICES)
    assert not [name for name in names if name.endswith((".pyc", ".so"))]
    packages = {name.split("/")[1].partition("-")[0] for name in names if "LICENSE" in name}
    assert packages == {"botocore", "jmespath", "python_dateutil", "six", "urllib3"}
