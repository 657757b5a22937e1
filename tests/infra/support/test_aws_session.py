"""A proxy's page in place of AWS's response is a failed call, and causes no traceback."""

import re

import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from etcd_aws.__main__ import main
from etcd_aws.client.functions import Function
from etcd_aws.errors import InconclusiveError
from etcd_aws_cdk.support.aws_session import create_session
from etcd_aws_cdk.support.failed_creation import is_first_deployment
from lab.paths import ROOT
from tests.fakes.fake_clock import FakeClock
from tests.support.scripted_server import http, serving_paths

HTML = b"<!DOCTYPE html><html><body>Blocked<br></body></html>"
PAGES = {
    "HTML": http(403, HTML),
    "HTML that is valid XML": http(403, b"<html><body>Blocked</body></html>"),
    "a login page": http(200, b"<html><body>Sign in</body></html>"),
    "text": http(403, b"Blocked"),
}


@pytest.fixture
def proxy(monkeypatch):
    """A server that gets all calls to AWS."""
    with serving_paths({}) as server:
        monkeypatch.setenv("AWS_ENDPOINT_URL", server.endpoint)
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", "key")
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "secret")
        yield server


@pytest.mark.parametrize(
    ("line", "page"),
    [
        *(("destroy orders", page) for page in PAGES),
        ("pause orders --for 1h --reason test", "HTML"),
        ("status orders", "a login page"),
    ],
)
def test_a_command_exits_with_2_and_names_the_likely_cause(proxy, capsys, line, page):
    proxy.responses["/"] = PAGES[page]
    proxy.responses["/2015-03-31/functions/etcd-status-orders/invocations"] = PAGES[page]

    assert main([*line.split(), "--region", "eu-west-1"], FakeClock()) == 2
    assert "a proxy" in capsys.readouterr().err


@pytest.mark.parametrize("page", PAGES)
def test_an_optional_check_of_the_app_has_an_unknown_result(proxy, page):
    proxy.responses["/"] = PAGES[page]

    assert is_first_deployment(create_session(region_name="eu-west-1"), "stack") is None
    assert proxy.requests


def test_the_page_of_a_server_error_is_retried(proxy, monkeypatch):
    monkeypatch.setattr("time.sleep", lambda _: None)
    proxy.responses["/"] = http(503, HTML)
    sts = create_session(region_name="eu-west-1").client("sts", config=Config(retries={"total_max_attempts": 2}))

    with pytest.raises(ClientError, match="503"):
        sts.get_caller_identity()
    assert len(proxy.requests) == 2


@pytest.mark.parametrize(("status", "is_transient"), [(403, False), (404, False), (429, True)])
def test_a_page_in_place_of_a_functions_response_is_inconclusive(proxy, status, is_transient):
    """Commands continue after this error if the call was optional, and retry if the proxy only limits the rate."""
    proxy.responses["/2015-03-31/functions/etcd-status-orders/invocations"] = http(status, HTML)
    function = Function(create_session(region_name="eu-west-1"), "etcd-status-orders", FakeClock())

    with pytest.raises(InconclusiveError, match="a proxy") as raised:
        function.invoke()
    assert raised.value.is_transient == is_transient


def test_the_command_and_the_app_create_no_other_session():
    sources = [ROOT / "app.py", *(ROOT / "etcd_aws").rglob("*.py"), *(ROOT / "infra").rglob("*.py")]
    creation = re.compile(r"(?<!botocore\.session\.)\bSession\(|boto3\.(client|resource)\(")

    assert [source.name for source in sources if creation.search(source.read_text("utf-8"))] == ["aws_session.py"]
