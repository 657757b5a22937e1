"""Who gets ``GH_TOKEN``. The tests of ``init`` and ``pin`` cover the rest of the lookup."""

import pytest

from etcd_aws import release_page
from etcd_aws.release_page import SERVER_VARIABLE, ReleasePage
from tests.support.release_server import NOT_FOUND, RATE_LIMITED, RELEASES_PATH, Response, release_server

RELEASE = "3.7.100"


@pytest.fixture(autouse=True)
def github(monkeypatch):
    """A server at the addresses that the command takes for GitHub's own."""
    with release_server() as server:
        server.publish(RELEASE)
        monkeypatch.setattr(release_page, "_GITHUB_API", server.url)
        monkeypatch.setattr(release_page, "_GITHUB_DOWNLOADS", server.url)
        monkeypatch.delenv(SERVER_VARIABLE, raising=False)
        monkeypatch.setenv("GH_TOKEN", "secret\n")
        yield server


@pytest.fixture
def other_server():
    with release_server() as server:
        server.publish(RELEASE)
        yield server


def page():
    return ReleasePage.from_environment(timeout_s=600)


def authorizations(server):
    return [headers["Authorization"] for _, headers in server.requests]


def test_the_api_gets_the_token_and_a_download_does_not(github):
    page().releases(1)
    page().checksums(RELEASE)

    assert authorizations(github) == ["Bearer secret", None, None]


def test_another_server_gets_no_token(other_server, monkeypatch):
    monkeypatch.setenv(SERVER_VARIABLE, other_server.url)

    page().releases(1)

    assert authorizations(other_server) == [None]


def test_the_target_of_a_redirect_gets_no_token(github, other_server):
    github.overrides[RELEASES_PATH] = Response(301, b"", (("Location", other_server.url + RELEASES_PATH),))

    page().releases(1)

    assert authorizations(github) == ["Bearer secret"]
    assert authorizations(other_server) == [None]


@pytest.mark.parametrize("rejection", [Response(401, b"{}"), Response(403, b"{}"), NOT_FOUND, RATE_LIMITED])
def test_a_rejected_token_is_followed_by_an_attempt_without_it(github, rejection):
    github.response_to_token = rejection

    assert RELEASE in page().releases(1)
    assert authorizations(github) == ["Bearer secret", None]


@pytest.mark.parametrize("token", ["", " ", "two\nlines", "“quoted”"])
def test_an_empty_or_malformed_token_is_not_sent(github, monkeypatch, token):
    monkeypatch.setenv("GH_TOKEN", token)

    assert RELEASE in page().releases(1)
    assert authorizations(github) == [None]
