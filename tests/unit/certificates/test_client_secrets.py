"""The certificate that the signer keeps in a client's secret."""

import json

from etcd_aws_cluster.certificates.ca import CaGeneration, CaSecret
from tests.support.signer_callers import NOW
from tests.unit.certificates.signer_harness import SHOP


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


def test_a_secret_with_a_byte_order_mark_gets_a_certificate_and_keeps_its_password(signing):
    signing.secrets.get_secret_value.return_value = {"SecretString": '\ufeff{"password": "\ufeffhunter2"}'}

    signing.signer.renew_secrets()

    stored = json.loads(signing.secrets.put_secret_value.call_args.kwargs["SecretString"])
    assert "cert" in stored
    assert stored["password"] == "\ufeffhunter2"
