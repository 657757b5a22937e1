"""Who gets a certificate for the etcd user root, and how the functions keep theirs."""

from unittest.mock import Mock

import boto3.session
import pytest
from cryptography import x509

from etcd_aws_cluster.certificates.ca import CaGeneration, CaSecret, new_key
from etcd_aws_cluster.certificates.signer import RefusedError, Signer, SignerSettings
from etcd_aws_cluster.controller import wiring
from etcd_aws_cluster.runtime.connect import connect
from etcd_aws_cluster.runtime.settings import FunctionSettings
from tests.support.lambda_harness import LambdaHarness
from tests.support.pki import csr
from tests.support.signer_callers import ACCOUNT, NOW, query

FUNCTIONS = {"controller": "", "backups": ""}
WITH_USERS = {"client_roles": FUNCTIONS, "root_role": "controller"}


@pytest.fixture
def request_root(monkeypatch):
    """Return a function that requests the certificate as a role, from a signer with these settings."""
    ca = CaGeneration.new("orders", 1, now=NOW.timestamp())
    monkeypatch.setattr(CaSecret, "generation", lambda *_: ca)

    def request(role, settings):
        identity = {"Arn": f"arn:aws:sts::{ACCOUNT}:assumed-role/{role}/a", "Account": ACCOUNT, "UserId": "AROA:a"}
        monkeypatch.setattr(Signer, "_identity", lambda *_: identity)
        signer = Signer(
            SignerSettings("orders", ACCOUNT, "ca", [1], "members", 24, [], **settings), Mock(), NOW.timestamp
        )
        issued = signer.issue({"csr": csr(new_key()), "proof": query(), "root": True})
        return x509.load_pem_x509_certificate(issued["certificate"].encode())

    return request


@pytest.mark.parametrize("role", FUNCTIONS)
def test_each_function_of_a_stack_that_manages_users_gets_a_root_certificate(request_root, role):
    assert "CN=root" in request_root(role, WITH_USERS).subject.rfc4514_string()


@pytest.mark.parametrize(
    ("role", "settings"),
    [
        ("shop", WITH_USERS),
        ("backups", {"client_roles": FUNCTIONS}),
        ("shop", {"client_roles": FUNCTIONS | {"shop": ""}}),
    ],
    ids=["a client", "no managed users", "a client among the functions"],
)
def test_no_other_caller_gets_a_root_certificate(request_root, role, settings):
    with pytest.raises(RefusedError, match="may not have a certificate for the etcd user root"):
        request_root(role, settings)


@pytest.fixture
def function(monkeypatch):
    function = LambdaHarness(monkeypatch, scheme="https")
    function.configure(own_user_secret="arn:secret")
    return function


def test_a_function_reuses_its_root_certificate_and_renews_it_well_before_it_expires(function):
    signer = function.add_signer()
    root_tls = connect(FunctionSettings.from_environment(), boto3.session.Session(), Mock()).root_tls

    assert root_tls() is not root_tls()  # gRPC changes its context
    assert len(signer.requests) == 1

    function.clock.sleep(10 * 60)
    root_tls()
    assert len(signer.requests) == 2


def test_the_controller_repairs_its_own_user_with_the_root_certificate(function, monkeypatch):
    signer, user_sync = function.add_signer(), Mock()
    monkeypatch.setattr(wiring, "UserSync", user_sync)
    wiring.build(FunctionSettings.from_environment(), boto3.session.Session())

    user_sync.call_args.kwargs["as_root"]()

    assert [request["root"] for request in signer.requests] == [True]
