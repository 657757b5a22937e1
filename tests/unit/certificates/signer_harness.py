"""The signer with one declared client."""

import json
from types import SimpleNamespace
from unittest.mock import Mock

from cryptography import x509

from etcd_aws_cluster.api.clients import Client, clients_path
from etcd_aws_cluster.certificates.ca import CaGeneration, CaSecret, new_key
from etcd_aws_cluster.certificates.signer import Signer, SignerSettings
from tests.fakes.fake_store import Parameters
from tests.support.pki import csr
from tests.support.signer_callers import ACCOUNT, NOW, identity, query

SHOP = Client(role="shop-role", user="shop", write=["/shop/"], secret=True, certificate_hours=48)


def sts_response(status, **fields):
    elements = "".join(f"<{name}>{value}</{name}>" for name, value in fields.items())
    return Mock(status=status, data=f"<Response>{elements}</Response>")


class SignerHarness:
    """The signer of a stack with one client, and a caller that has the role ``shop-role``."""

    def __init__(self, monkeypatch):
        ca = CaGeneration.new("orders", 1, now=NOW.timestamp())
        caller = identity(f"arn:aws:sts::{ACCOUNT}:assumed-role/shop-role/session")
        monkeypatch.setattr(CaSecret, "generation", lambda *_: ca)
        self.sts = Mock(return_value=sts_response(200, **caller))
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
        valid_hours = (certificate.not_valid_after_utc - NOW).total_seconds() // 3600
        return certificate.subject.rfc4514_string(), valid_hours
