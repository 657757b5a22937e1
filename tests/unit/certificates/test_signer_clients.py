"""What a client loses at the signer when its declaration changes. tests/lab/test_deployed_signer.py has real STS."""

import json
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from cryptography import x509
from urllib3.exceptions import ProtocolError

from etcd_aws_cluster.api.clients import Client, clients_path
from etcd_aws_cluster.certificates.ca import CaGeneration, CaSecret, new_key
from etcd_aws_cluster.certificates.signer import RefusedError, Signer, SignerSettings
from etcd_aws_cluster.core.errors import AwsError
from tests.fakes.fake_store import Parameters
from tests.support.pki import csr
from tests.support.signer_callers import ACCOUNT, NOW, identity, query

SHOP = Client(role="shop-role", user="shop", write=["/shop/"], secret=True, certificate_hours=48)


def response_of_sts(status, **fields):
    elements = "".join(f"<{name}>{value}</{name}>" for name, value in fields.items())
    return Mock(status=status, data=f"<Response>{elements}</Response>")


class Signing:
    """The signer of a stack with one client, and a caller that has the role ``shop-role``."""

    def __init__(self, monkeypatch):
        ca = CaGeneration.new("orders", 1, now=NOW.timestamp())
        caller = identity(f"arn:aws:sts::{ACCOUNT}:assumed-role/shop-role/session")
        monkeypatch.setattr(CaSecret, "generation", lambda *_: ca)
        self.sts = Mock(return_value=response_of_sts(200, **caller))
        monkeypatch.setattr("urllib3.PoolManager.request", self.sts)

        self.elapsed_s = 0
        self._parameters = Parameters()
        self.secrets = Mock(get_secret_value=Mock(return_value={"SecretString": "{}"}))
        clients = {"ssm": self._parameters, "secretsmanager": self.secrets, "sts": Mock()}
        settings = SignerSettings(
            cluster="orders",
            account=ACCOUNT,
            ca_secret="ca",
            ca_generations=[1],
            member_role="hosts",
            member_hours=1,
            client_roles={},
            dns_names=(),
            clients="shop",
        )
        session = SimpleNamespace(client=lambda service, **_options: clients[service])
        self.signer = Signer(settings, session, now=lambda: NOW.timestamp() + self.elapsed_s)

    def declare(self, client):
        """Change the client, and wait until the signer reads its clients again."""
        self._parameters[f"{clients_path('orders')}/shop".removeprefix("/")] = json.dumps(client._asdict())
        self.elapsed_s += 60

    def certificate(self):
        """Return the subject of the caller's new certificate, and for how many hours it is valid."""
        response = self.signer.issue({"csr": csr(new_key()), "proof": query()})
        certificate = x509.load_pem_x509_certificate(response["certificate"].encode())
        return certificate.subject.rfc4514_string(), (certificate.not_valid_after_utc - NOW).total_seconds() // 3600


@pytest.fixture
def signing(monkeypatch):
    signing = Signing(monkeypatch)
    signing.declare(SHOP)
    assert signing.certificate() == ("CN=shop,O=orders", 48)
    return signing


def test_a_role_that_was_removed_from_its_client_gets_no_certificate(signing):
    signing.declare(SHOP._replace(role=""))
    with pytest.raises(RefusedError, match="the role shop-role is not in"):
        signing.certificate()


def test_a_client_without_a_user_gets_a_certificate_without_a_name(signing):
    signing.declare(Client(role="shop-role", certificate_hours=48))
    assert signing.certificate() == ("O=orders", 48)


def test_a_shorter_validity_applies_to_the_next_certificate(signing):
    signing.declare(SHOP._replace(certificate_hours=2))
    assert signing.certificate() == ("CN=shop,O=orders", 2)


def test_a_client_without_the_field_secret_gets_no_new_certificate_in_its_secret(signing):
    signing.signer.renew_secrets()
    assert signing.secrets.put_secret_value.call_count == 1

    signing.declare(SHOP._replace(secret=False, password=True))
    signing.signer.renew_secrets()
    assert signing.secrets.put_secret_value.call_count == 1


def test_a_renewal_replaces_the_key_in_a_secret(signing, monkeypatch):
    def renew():
        signing.signer.renew_secrets()
        stored = signing.secrets.put_secret_value.call_args.kwargs["SecretString"]
        signing.secrets.get_secret_value.return_value = {"SecretString": stored}
        return json.loads(stored)

    first = renew()
    new_ca = CaGeneration.new("orders", 2, now=NOW.timestamp())
    monkeypatch.setattr(CaSecret, "generation", lambda *_: new_ca)
    second = renew()

    assert second["cert"] != first["cert"]
    assert second["key"] != first["key"]


@pytest.mark.parametrize(("code", "expected"), [("Throttling", AwsError), ("ExpiredToken", RefusedError)])
def test_throttling_by_sts_is_not_reported_as_a_refusal(signing, code, expected):
    signing.sts.return_value = response_of_sts(400, Code=code)

    with pytest.raises(expected, match=code):
        signing.certificate()


@pytest.mark.parametrize("failure", [ProtocolError(), response_of_sts(500)], ids=["closed connection", "500"])
def test_one_failed_call_to_sts_does_not_fail_a_request(signing, failure):
    signing.sts.side_effect = [failure, signing.sts.return_value]

    assert signing.certificate() == ("CN=shop,O=orders", 48)
