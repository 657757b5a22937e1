"""Keeps a certificate in the secret of a client that runs no software of this project (docs/users.md)."""

import json
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from aws_lambda_powertools import Logger
from cryptography import x509
from cryptography.x509.oid import NameOID

from ..api.clients import Client
from ..aws.errors import aws_call
from ..core.access.secret_fields import parse_fields
from ..core.errors import CertificateError
from .ca import CaGeneration, Subject, key_pem, new_key, pem

if TYPE_CHECKING:
    from mypy_boto3_secretsmanager.client import SecretsManagerClient

_RENEW_AFTER = 1 / 4
"""The fraction of its lifetime after which a certificate is renewed. Clients can use it for the remainder."""
_logger = Logger()


def renew_secret(
    secrets: SecretsManagerClient,
    name: str,
    client: Client,
    generations: Sequence[CaGeneration],
    *,
    endpoint: str,
    now: float,
) -> None:
    """Update the endpoint, the CAs, the certificate and its key in a client's secret. Its password stays as it is.

    A new certificate is issued only if the stored one is missing, unsuitable or due for renewal.

    Args:
        generations: The CAs to trust. The first one signs.

    Raises:
        CertificateError: The secret is not a JSON object.
    """
    with aws_call("GetSecretValue", name):
        text = secrets.get_secret_value(SecretId=name)["SecretString"]
    stored = parse_fields(text)
    if stored is None:
        raise CertificateError(f"the secret {name} is not a JSON object")

    trusted_cas = "".join(pem(generation.certificate) for generation in generations)
    updated = stored | {"endpoint": endpoint, "ca": trusted_cas}

    signing_ca = generations[0]
    if not _is_current(stored, client, signing_ca, now):
        key = new_key()
        valid_for = timedelta(hours=client.certificate_hours)
        issued = signing_ca.issue(Subject(client.common_name), key.public_key(), valid_for=valid_for, now=now)
        updated |= {"cert": pem(issued), "key": key_pem(key)}
        _logger.info("certificate issued", extra={"secret": name, "serial_number": f"{issued.serial_number:x}"})

    if updated != stored:
        with aws_call("PutSecretValue", name):
            secrets.put_secret_value(SecretId=name, SecretString=json.dumps(updated))


def _is_current(stored: Mapping[str, str], client: Client, signing_ca: CaGeneration, now: float) -> bool:
    """Whether the stored certificate is not due for renewal, and has a key and the right name, issuer and lifetime."""
    try:
        certificate = x509.load_pem_x509_certificate(str(stored.get("cert")).encode())
    except ValueError:
        return False

    name_attributes = certificate.subject.get_attributes_for_oid(NameOID.COMMON_NAME)
    common_name = "".join(str(attribute.value) for attribute in name_attributes)

    valid_for = timedelta(hours=client.certificate_hours)
    current_time = datetime.fromtimestamp(now, UTC)
    min_remaining = valid_for * (1 - _RENEW_AFTER)  # with less time left, the certificate is due for renewal
    ca_expiry = signing_ca.certificate.not_valid_after_utc  # a renewal cannot extend a certificate beyond this
    min_expiry = min(current_time + min_remaining, ca_expiry)
    max_expiry = current_time + valid_for  # a later expiry means that the client's lifetime setting was lowered
    if not min_expiry <= certificate.not_valid_after_utc <= max_expiry:
        return False

    has_right_issuer = certificate.issuer == signing_ca.certificate.subject
    return common_name == client.common_name and has_right_issuer and "key" in stored
