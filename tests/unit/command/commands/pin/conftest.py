"""Fixtures of the tests of ``etcd-aws pin``."""

from pathlib import Path

import pytest

from etcd_aws.__main__ import main
from etcd_aws.release_page import SERVER_VARIABLE
from tests.support.release_server import release_server


@pytest.fixture(autouse=True)
def github(tmp_path, monkeypatch):
    """A release page without a release of a supported version. The current folder is empty."""
    monkeypatch.chdir(tmp_path)
    with release_server() as server:
        server.publish("3.3.27")
        monkeypatch.setenv(SERVER_VARIABLE, server.url)
        yield server


def _folder_content():
    return {path: path.is_file() and path.read_bytes() for path in Path().rglob("*")}


@pytest.fixture
def pin(capsys):
    """Run the command, and return its output."""

    def run(*arguments, cluster="orders"):
        exit_code = main(["pin", cluster, *arguments])
        captured = capsys.readouterr()
        assert exit_code == 0, captured.err
        return captured.out

    return run


@pytest.fixture
def refused(capsys):
    """Run a command that must fail and change no file, and return its error."""

    def run(*arguments, cluster="orders"):
        before = _folder_content()
        assert main(["pin", cluster, *arguments]) == 2
        assert _folder_content() == before

        error = capsys.readouterr().err
        assert error.startswith("etcd-aws: nothing was changed")
        return error

    return run
