"""The proof of identity is valid at the signer's STS endpoint, whichever endpoints the operator's profile selects.

The host names are real, but no request leaves the process.
"""

import hashlib
import hmac
import io
import json
import os
from urllib.parse import parse_qsl, quote, urlencode, urlsplit

import pytest
from boto3.session import Session
from botocore.awsrequest import AWSResponse
from urllib3 import HTTPResponse

from etcd_aws.client.certificate import get_certificate
from etcd_aws.errors import CommandError

SIGNERS_STS_HOST = "sts.us-east-2.amazonaws.com"
PROFILE = """[profile operator]
region = us-east-2
aws_access_key_id = key
aws_secret_access_key = secret
"""


@pytest.fixture
def invocations(monkeypatch):
    """The HTTP requests that botocore would send. Each gets the response of a signer that issues a certificate."""
    requests = []

    def send(_http_session, request):
        requests.append(request)
        body = io.BytesIO(json.dumps({"certificate": "signed", "ca": "ca"}).encode())
        return AWSResponse(request.url, 200, {}, HTTPResponse(body, preload_content=False))

    monkeypatch.setattr("botocore.httpsession.URLLib3Session.send", send)
    return requests


@pytest.fixture
def config_file(monkeypatch, tmp_path):
    """The only source of botocore's configuration."""
    for name in list(os.environ):
        if name.startswith("AWS_"):
            monkeypatch.delenv(name)

    path = tmp_path / "config"
    path.write_text(PROFILE)
    monkeypatch.setenv("AWS_CONFIG_FILE", str(path))
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", os.devnull)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    return path


def sha256(text):
    return hashlib.sha256(text.encode()).hexdigest()


def is_signed_for(host, *, proof, csr):
    """Check a proof as STS does: https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_sigv.html."""
    fields = dict(parse_qsl(proof))
    signature = fields.pop("X-Amz-Signature")
    scope = fields["X-Amz-Credential"].partition("/")[2]

    query = urlencode(sorted(fields.items()), quote_via=quote)
    headers = f"host:{host}\nx-etcd-request:{sha256(csr)}\n"
    canonical_request = "\n".join(["GET", "/", query, headers, "host;x-etcd-request", sha256("")])
    string_to_sign = "\n".join(["AWS4-HMAC-SHA256", fields["X-Amz-Date"], scope, sha256(canonical_request)])

    key = b"AWS4secret"
    for part in scope.split("/"):
        key = hmac.digest(key, part.encode(), "sha256")
    return hmac.digest(key, string_to_sign.encode(), "sha256").hex() == signature


@pytest.mark.parametrize("source", ["profile", "environment"])
@pytest.mark.parametrize(
    ("options", "lambda_host"),
    [
        ([], "lambda.us-east-2.amazonaws.com"),
        (["use_fips_endpoint"], "lambda-fips.us-east-2.amazonaws.com"),
        (["use_dualstack_endpoint"], "lambda.us-east-2.api.aws"),
        (["use_fips_endpoint", "use_dualstack_endpoint"], "lambda-fips.us-east-2.api.aws"),
    ],
    ids=["standard", "FIPS", "dual-stack", "both"],
)
def test_the_proof_is_for_the_signers_endpoint_and_is_sent_to_the_operators(
    config_file, invocations, monkeypatch, *, source, options, lambda_host
):
    if source == "profile":
        config_file.write_text(PROFILE + "".join(f"{option} = true\n" for option in options))
    else:
        for option in options:
            monkeypatch.setenv(f"AWS_{option.upper()}", "true")

    get_certificate(Session(profile_name="operator"), "operator", "orders", config_file.parent / "pki")

    (invocation,) = invocations
    assert urlsplit(invocation.url).hostname == lambda_host
    assert is_signed_for(SIGNERS_STS_HOST, **json.loads(invocation.body))


def test_an_invalid_endpoint_is_named_in_the_error(config_file, invocations, monkeypatch):
    monkeypatch.setenv("AWS_ENDPOINT_URL_STS", "not a URL")
    with pytest.raises(CommandError, match="sts: Invalid endpoint: not a URL"):
        get_certificate(Session(profile_name="operator"), "operator", "orders", config_file.parent / "pki")
    assert not invocations
