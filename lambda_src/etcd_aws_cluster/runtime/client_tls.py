"""The certificate with which the controller connects to etcd. It comes from the signer or from an operator."""

import hashlib
import json
import secrets
import ssl
import tempfile
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from botocore.config import Config
from botocore.exceptions import ClientError, ConnectionClosedError
from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID

from ..aws.errors import aws_call
from ..core.access.secret_fields import parse_fields
from ..core.errors import AwsError, CertificateError, ClusterError
from ..core.metrics import CertificateEnds
from ..etcd.login import CREDENTIALS_RETRY_DELAY

if TYPE_CHECKING:
    import boto3.session

_RENEW_EVERY = timedelta(minutes=30)
_RETRY_WHILE_VALID = timedelta(seconds=30)  # so that a run of a minute is not spent on calls that hang
_SIGNER_CONFIG = Config(connect_timeout=2, read_timeout=8, retries={"mode": "standard", "total_max_attempts": 1})


@dataclass(frozen=True, slots=True, kw_only=True)
class TlsCredentials:
    """A certificate, its key and the CAs to trust, as PEM.

    Attributes:
        source: Where the credentials come from, for error messages.
        certificate: The client's own certificate, then any intermediate ones.
        is_supplied: Whether an operator provides and renews them.
    """

    source: str
    ca: str
    certificate: str
    key: str = field(repr=False)
    is_supplied: bool

    def leaf_certificate(self) -> x509.Certificate:
        """Return the client's own certificate."""
        return x509.load_pem_x509_certificates(self.certificate.encode())[0]

    def ends(self) -> CertificateEnds:
        """Return when these certificates expire."""
        leaf, *intermediates = x509.load_pem_x509_certificates(self.certificate.encode())
        cas = [*x509.load_pem_x509_certificates(self.ca.encode()), *intermediates]
        ca_expiry = min(ca.not_valid_after_utc for ca in cas).timestamp()
        # A certificate from the signer is renewed automatically, so its expiry needs no alarm.
        client_expiry = leaf.not_valid_after_utc.timestamp() if self.is_supplied else None
        return CertificateEnds(cas=ca_expiry, client=client_expiry)


def signed_credentials(session: boto3.session.Session, signer: str, *, as_root: bool = False) -> TlsCredentials:
    """Create a key, and get a certificate for it from the signer.

    Args:
        session: Its credentials prove to the signer who the caller is.
        signer: The name of the signer's function.
        as_root: Request a certificate for the etcd user root. Only the stack's functions can get one.

    Raises:
        CertificateError: The signer refused the request.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    key_pem = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    request = x509.CertificateSigningRequestBuilder().subject_name(x509.Name([])).sign(key, hashes.SHA256())
    csr = request.public_bytes(serialization.Encoding.PEM).decode()
    payload = json.dumps({"csr": csr, "proof": proof(session, csr), "root": as_root})

    with aws_call("Invoke", signer):
        functions = session.client("lambda", config=_SIGNER_CONFIG)
        try:
            response = functions.invoke(FunctionName=signer, Payload=payload)
        except ClientError, ConnectionClosedError:
            # Without a certificate, all members look unresponsive. botocore's own retry would also repeat a call that
            # has timed out, for which a run has no time.
            response = functions.invoke(FunctionName=signer, Payload=payload)
        result = json.loads(response["Payload"].read())

    if "FunctionError" in response:
        raise AwsError(f"{signer} failed: {result.get('errorMessage')}")
    if "refused" in result:
        raise CertificateError(f"{signer} refused to issue a certificate: {result['refused']}")
    return TlsCredentials(
        source=signer, ca=result["ca"], certificate=result["certificate"], key=key_pem.decode(), is_supplied=False
    )


def proof(session: boto3.session.Session, csr: str) -> str:
    """Return the query string of a presigned STS GetCallerIdentity request, which proves the caller's identity.

    The signature covers the CSR's hash, so that the request is of no use for any other CSR.
    """
    digest = hashlib.sha256(csr.encode()).hexdigest()
    sts = session.client("sts")
    sts.meta.events.register(
        "before-sign.sts.GetCallerIdentity",
        lambda request, **_: request.headers.add_header("x-etcd-request", digest),
    )
    url: str = sts.generate_presigned_url("get_caller_identity", ExpiresIn=60, HttpMethod="GET")
    return urlsplit(url).query


def supplied_credentials(source: str, text: str, now: float) -> TlsCredentials:
    """Read and check the JSON object with ca, cert and key (PEM) that an operator provides.

    Raises:
        CertificateError: A field is invalid. The message never contains the key.
    """
    fields = parse_fields(text) or {}
    try:
        ca_pem, certificate_pem, key_pem = (fields[name].encode() for name in ("ca", "cert", "key"))
    except ValueError, KeyError, AttributeError:
        raise CertificateError(f"{source} is not a JSON object with the strings ca, cert and key (PEM)") from None

    try:
        current_field = "ca"
        cas = x509.load_pem_x509_certificates(ca_pem)
        current_field = "cert"
        leaf = x509.load_pem_x509_certificates(certificate_pem)[0]
        usages = _usages(leaf)
        current_field = "key"
        public_key = serialization.load_pem_private_key(key_pem, password=None).public_key()
    except (ValueError, TypeError, UnsupportedAlgorithm) as error:
        expected = "PEM without a password" if current_field == "key" else "PEM"
        message = f"{source}: cannot read {current_field}, expected {expected}: {type(error).__name__}"
        raise CertificateError(message) from None

    if public_key != leaf.public_key():
        raise CertificateError(f"{source}: the private key does not match the first certificate in the field cert")
    _check_validity_period(source, leaf, now)
    if not usages & {ExtendedKeyUsageOID.CLIENT_AUTH, ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE}:
        raise CertificateError(
            f"{source}: the field cert is not a client certificate, expected the extended key usage clientAuth"
        )

    # Encoding the CAs again removes any comments between them, which OpenSSL accepts only in ASCII.
    ca_bundle = "".join(ca.public_bytes(serialization.Encoding.PEM).decode() for ca in cas)
    return TlsCredentials(source=source, ca=ca_bundle, certificate=fields["cert"], key=fields["key"], is_supplied=True)


def _check_validity_period(source: str, certificate: x509.Certificate, now: float) -> None:
    not_before = certificate.not_valid_before_utc
    not_after = certificate.not_valid_after_utc
    current_time = datetime.fromtimestamp(int(now), UTC)
    if not not_before <= current_time < not_after:
        raise CertificateError(
            f"{source}: cert is valid from {not_before} to {not_after}, but the current time is {current_time}"
        )


def _usages(certificate: x509.Certificate) -> set[x509.ObjectIdentifier]:
    """Return the purposes for which a certificate is valid. Without the extension, it is valid for any purpose."""
    try:
        return set(certificate.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value)
    except x509.ExtensionNotFound:
        return {ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE}


class ClientTls:
    """Returns the TLS context for connections to etcd. Threads can share it.

    It fetches new credentials regularly, to pick up a changed CA or certificate. If that fails, it keeps using
    the old certificate until that expires.

    Args:
        fetch: Returns new credentials.
        now: Returns epoch seconds.
        warn: Called with the reason why the old certificate is still used.
        renew_every: How often new credentials are fetched.
    """

    def __init__(
        self,
        fetch: Callable[[], TlsCredentials],
        *,
        now: Callable[[], float],
        warn: Callable[[ClusterError], None] = lambda _: None,
        renew_every: timedelta = _RENEW_EVERY,
    ) -> None:
        self._renew_every = renew_every
        self._fetch = fetch
        self._now = now
        self._warn = warn
        self._lock = threading.Lock()
        self._context: ssl.SSLContext | None = None
        self._expires_at = 0.0  # when the client certificate in ``_context`` expires
        self._monitored_expiry_times = CertificateEnds()  # of the CAs, and of a certificate from the operator
        self._next_renewal_at = 0.0
        self._problem: ClusterError | None = None  # why the last renewal failed

    def __call__(self) -> ssl.SSLContext:
        """Return the context.

        Raises:
            AwsError: There is no valid certificate, because an AWS call has failed.
            CertificateError: There is no valid certificate, because the credentials are invalid or were refused.
        """
        with self._lock:
            now = self._now()
            if now >= self._next_renewal_at:
                self._renew(now)
            if self._context is None or now >= self._expires_at:
                raise self._problem or CertificateError("the controller's certificate has expired")
            return self._context

    def separate_context(self) -> ssl.SSLContext:
        """Return a separate context with the same certificate, which the caller may change."""
        self()  # renews the credentials if they are due
        return context_of(self._credentials)

    def ends(self) -> CertificateEnds:
        """Return when the current credentials expire, without renewing them."""
        return self._monitored_expiry_times

    def _renew(self, now: float) -> None:
        """Fetch new credentials and schedule the next renewal. After a failure, keep the old credentials."""
        try:
            credentials = self._fetch()
            self._context = context_of(credentials)
        except (AwsError, CertificateError) as error:
            self._problem = error
            failed_at = self._now()  # the call may have taken many seconds
            if now < self._expires_at:
                self._warn(error)
                self._next_renewal_at = min(failed_at + _RETRY_WHILE_VALID.total_seconds(), self._expires_at)
            else:  # the caller raises the error
                self._next_renewal_at = failed_at + CREDENTIALS_RETRY_DELAY.total_seconds()
            return

        self._credentials = credentials
        self._expires_at = credentials.leaf_certificate().not_valid_after_utc.timestamp()
        self._monitored_expiry_times = credentials.ends()
        self._problem = None
        self._next_renewal_at = min(now + self._renew_every.total_seconds(), self._expires_at)


def context_of(credentials: TlsCredentials) -> ssl.SSLContext:
    """Return a new TLS context for connections to etcd."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # trust intermediate CAs too, as etcd does
    try:
        context.load_verify_locations(cadata=credentials.ca)

        # The ssl module reads keys only from files. So the key is encrypted with a password that stays in memory.
        password = secrets.token_hex().encode()
        key = serialization.load_pem_private_key(credentials.key.encode(), password=None)
        encryption = serialization.BestAvailableEncryption(password)
        with tempfile.NamedTemporaryFile(suffix=".pem") as file:
            file.write(f"{credentials.certificate}\n".encode())
            file.write(key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption))
            file.flush()
            context.load_cert_chain(file.name, password=password)
    except (ssl.SSLError, OSError, ValueError) as error:
        raise CertificateError(f"{credentials.source} cannot be used: {error}") from error
    return context
