"""The controller's own certificate, given or signed, and when it is renewed.

Also tests lambda_src/etcd_aws_cluster/core/access/secret_fields.py.
"""

import io
import json
import tempfile
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from botocore.exceptions import ClientError, ConnectionClosedError, ReadTimeoutError
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.x509.oid import ExtendedKeyUsageOID

from etcd_aws_cluster.certificates.ca import CaGeneration, Subject, key_pem, member, new_key, pem
from etcd_aws_cluster.core.errors import AwsError, CertificateError, ClusterError
from etcd_aws_cluster.core.metrics import CertificateEnds
from etcd_aws_cluster.runtime.client_tls import ClientTls, TlsCredentials, signed_credentials, supplied_credentials
from tests.fakes.fake_clock import FakeClock
from tests.support.pki import credentials

NOW = 1_700_000_000.0
CA = CaGeneration.new("orders", 1, now=NOW)
BUNDLE = pem(CA.certificate)
CLIENT = Subject("controller")
TEN_YEARS_S = 3653 * 86400.0


def given(*, subject: Subject = CLIENT, at: float = NOW, **changed: object) -> str:
    """Return an operator's JSON of a good certificate, but for what is changed; None leaves a field out."""
    own = new_key()
    issued = CA.issue(subject, own.public_key(), valid_for=timedelta(hours=1), now=at)
    fields = {"ca": BUNDLE, "cert": pem(issued), "key": key_pem(own)} | changed
    return json.dumps({name: value for name, value in fields.items() if value is not None})


@pytest.mark.parametrize("text", [given(), given(subject=member("i-0a", "10.0.0.4"))], ids=["client", "both"])
def test_an_operators_certificate_for_clients_is_used(text: str) -> None:
    read = supplied_credentials("ssm:/tls", text, NOW)
    ClientTls(lambda: read, now=lambda: NOW)()


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("-----BEGIN EC PRIVATE KEY-----", "is not a JSON object with .* ca, cert and key"),
        ("[]", "is not a JSON object"),
        (given(ca=None), "is not a JSON object"),
        (given(key=7), "is not a JSON object"),
        (given(ca="-----BEGIN CERTIFICATE-----\nx"), "cannot read ca, expected PEM"),
        (given(cert="x"), "cannot read cert, expected PEM"),
        (given(cert=BUNDLE.replace("M", "N")), "cannot read cert"),
        (given(key="-----BEGIN EC PRIVATE KEY-----\nx"), "cannot read key, expected PEM without a password"),
        (given(key=key_pem(new_key())), "key does not match the first certificate in the field cert"),
        (given(at=NOW - 3600), "cert is valid from .* to .*, but the current time is "),
        (given(at=NOW + 3600), "cert is valid from .* to .*, but the current time is "),
    ],
)
def test_a_bad_certificate_of_an_operator_is_refused_with_source_and_field(text: str, problem: str) -> None:
    with pytest.raises(CertificateError, match=f"^ssm:/tls.*{problem}") as error:
        supplied_credentials("ssm:/tls", text, NOW)
    assert "BEGIN" not in str(error.value)


def test_a_certificate_without_extended_key_usage_is_accepted() -> None:
    supplied_credentials("ssm:/tls", given(cert=BUNDLE, key=key_pem(CA.key)), NOW)


def test_a_servers_certificate_is_refused() -> None:
    key = new_key()
    builder = x509.CertificateBuilder().subject_name(CA.certificate.subject).issuer_name(CA.certificate.subject)
    builder = builder.public_key(key.public_key()).serial_number(1)
    builder = builder.not_valid_before(CA.certificate.not_valid_before_utc)
    builder = builder.not_valid_after(CA.certificate.not_valid_after_utc)
    builder = builder.add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
    cert = pem(builder.sign(CA.key, hashes.SHA256()))
    with pytest.raises(CertificateError, match="expected the extended key usage clientAuth"):
        supplied_credentials("ssm:/tls", given(cert=cert, key=key_pem(key)), NOW)


@pytest.mark.parametrize("field", ["ca", "cert", "key"])
def test_text_around_the_pem_is_ignored(field: str) -> None:
    fields = json.loads(given())
    fields[field] = f"\ufeff# für etcd\r\n\n{fields[field]}\n  "
    read = supplied_credentials("ssm:/tls", json.dumps(fields), NOW)
    ClientTls(lambda: read, now=lambda: NOW)()


def test_byte_order_marks_before_the_json_and_in_its_fields_are_ignored():
    clean = given()
    fields = {name: "\ufeff" + value.replace("\n", "\n\ufeff") for name, value in json.loads(clean).items()}
    marked = "\ufeff" + json.dumps(fields)

    assert supplied_credentials("ssm:/tls", marked, NOW) == supplied_credentials("ssm:/tls", clean, NOW)


def test_an_openssl_error_names_the_source_of_the_certificate() -> None:
    weak = rsa.generate_private_key(65537, 1024)  # noqa: S505 - refused
    issued = CA.issue(CLIENT, weak.public_key(), valid_for=timedelta(hours=1), now=NOW)
    key = weak.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    read = supplied_credentials("ssm:/tls", given(cert=pem(issued), key=key.decode()), NOW)
    with pytest.raises(CertificateError, match=r"ssm:/tls cannot be used: .*too small"):
        ClientTls(lambda: read, now=lambda: NOW)()


def test_only_an_operators_own_certificate_needs_manual_renewal() -> None:
    older = pem(CaGeneration.new("orders", 1, now=NOW - 3600).certificate)
    signed = replace(credentials(CA, now=NOW), ca=BUNDLE + older)
    tls = ClientTls(lambda: signed, now=lambda: NOW)
    assert tls.ends() == CertificateEnds()  # nothing was read yet

    tls()

    assert tls.ends() == CertificateEnds(cas=NOW - 3600 + TEN_YEARS_S)
    assert supplied_credentials("ssm:/tls", given(), NOW).ends() == CertificateEnds(
        cas=NOW + TEN_YEARS_S, client=NOW + 3600
    )


def test_an_intermediate_certificate_that_expires_first_counts_as_a_ca() -> None:
    chained = json.loads(given())
    between = CA.issue(Subject("intermediate"), new_key().public_key(), valid_for=timedelta(days=9), now=NOW)
    chained["cert"] += pem(between)
    read = supplied_credentials("ssm:/tls", json.dumps(chained), NOW)
    assert read.ends() == CertificateEnds(cas=NOW + 9 * 86400, client=NOW + 3600)


class Renewed:
    """A ClientTls that counts its requests for credentials. They fail while ``problem`` is set."""

    def __init__(self) -> None:
        self.clock = FakeClock(NOW)
        self.got = 0
        self.problem: ClusterError | None = None
        self.warnings: list[str] = []
        self.tls = ClientTls(self.get, now=self.clock.now, warn=lambda error: self.warnings.append(str(error)))

    def get(self) -> TlsCredentials:
        self.got += 1
        if self.problem:
            raise self.problem
        return credentials(CA, now=self.clock.now())


def test_the_context_is_renewed_each_half_hour() -> None:
    renewed = Renewed()
    first = renewed.tls()
    renewed.clock.advance(timedelta(minutes=29))
    assert renewed.tls() is first

    renewed.clock.advance(timedelta(minutes=2))

    assert renewed.tls() is not first
    assert renewed.got == 2


def test_a_context_that_cannot_be_renewed_is_used_until_its_certificate_expires() -> None:
    renewed = Renewed()
    first = renewed.tls()
    renewed.problem = AwsError("down")
    renewed.clock.advance(timedelta(hours=23, minutes=59))
    assert renewed.tls() is first
    assert renewed.warnings == ["down"]
    renewed.clock.advance(timedelta(minutes=1))
    with pytest.raises(AwsError, match="down"):
        renewed.tls()


def test_a_renewal_that_hangs_is_not_repeated_for_each_connection() -> None:
    clock = FakeClock()
    fetched_at = []

    def fetch():
        fetched_at.append(clock.now())
        if len(fetched_at) == 1:
            return credentials(CA, now=clock.now())
        clock.sleep(9)
        raise AwsError("timed out")

    tls = ClientTls(fetch, now=clock.now)
    tls()
    clock.advance(timedelta(minutes=31))
    for _ in range(3):
        tls()
        clock.sleep(9)

    assert len(fetched_at) == 2


def test_a_failure_is_not_retried_for_some_seconds() -> None:
    renewed = Renewed()
    renewed.problem = AwsError("down")
    for _ in range(9):
        with pytest.raises(AwsError, match="down"):
            renewed.tls()
    assert renewed.got == 1

    renewed.problem = None
    renewed.clock.advance(timedelta(seconds=5))
    renewed.tls()
    assert renewed.got == 2


def test_the_key_is_in_a_private_file_for_a_moment_only(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    modes: list[int] = []
    make = tempfile.NamedTemporaryFile

    def watched(**options: Any) -> object:
        file = make(**options)
        modes.append(Path(file.name).stat().st_mode & 0o777)
        return file

    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setattr(tempfile, "NamedTemporaryFile", watched)
    Renewed().tls()
    assert modes == [0o600]
    assert not list(tmp_path.iterdir())


THROTTLED = ClientError({"Error": {"Code": "TooManyRequestsException", "Message": "Rate exceeded"}}, "Invoke")


def sign_after(monkeypatch, *errors):
    """Request a certificate from a signer whose first invocations fail with these errors."""
    remaining = list(errors)

    def invoke(**_):
        if remaining:
            raise remaining.pop(0)
        return {"Payload": io.StringIO(json.dumps({"ca": BUNDLE, "certificate": "signed"}))}

    monkeypatch.setattr("etcd_aws_cluster.runtime.client_tls.proof", lambda *_: "")
    session = SimpleNamespace(client=lambda *_, **__: SimpleNamespace(invoke=invoke))
    return signed_credentials(session, "etcd-signer")


@pytest.mark.parametrize("error", [THROTTLED, ConnectionClosedError(endpoint_url="lambda")])
def test_one_failed_invocation_of_the_signer_is_repeated(monkeypatch, error):
    assert sign_after(monkeypatch, error).certificate == "signed"


@pytest.mark.parametrize("errors", [[THROTTLED, THROTTLED], [ReadTimeoutError(endpoint_url="lambda")]])
def test_a_second_failure_and_a_timeout_of_the_signer_are_not_repeated(monkeypatch, errors):
    with pytest.raises(AwsError, match="Invoke for etcd-signer failed"):
        sign_after(monkeypatch, *errors)
