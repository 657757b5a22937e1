"""``connect`` and ``certificate`` repeat a call of the signer that may succeed the next time."""

import io
import json
from types import SimpleNamespace

import pytest
from botocore.exceptions import ClientError

from etcd_aws.client.certificate import get_certificate
from etcd_aws.errors import CommandError, with_remedy
from tests.fakes.fake_clock import FakeClock


def request_after(code, status, monkeypatch, folder):
    """Request a certificate from a signer whose first invocation fails with this error."""
    errors = [ClientError({"Error": {"Code": code}, "ResponseMetadata": {"HTTPStatusCode": status}}, "Invoke")]

    def invoke(**_):
        if errors:
            raise errors.pop()
        return {"Payload": io.StringIO(json.dumps({"certificate": "signed", "ca": "ca"}))}

    monkeypatch.setattr("etcd_aws_agent.aws.Aws.client", lambda *_: SimpleNamespace(invoke=invoke))
    monkeypatch.setattr("etcd_aws_agent.certificates._proof", lambda *_: "")
    get_certificate(SimpleNamespace(region_name="us-east-1"), None, "orders", folder, FakeClock(0))


def test_a_throttled_request_for_a_certificate_is_repeated(monkeypatch, tmp_path):
    request_after("TooManyRequestsException", 429, monkeypatch, tmp_path)
    assert (tmp_path / "client.crt").read_text() == "signed"


def test_a_denied_request_for_a_certificate_fails_at_once(monkeypatch, tmp_path):
    with pytest.raises(CommandError) as raised:
        request_after("AccessDeniedException", 403, monkeypatch, tmp_path)
    assert "etcd-aws explain permissions" in with_remedy(raised.value)
