"""Certificates for tests, issued by the shipped code: a CA in memory, files for etcd, TLS contexts for clients."""

import ssl
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.x509.oid import NameOID

from etcd_aws_cluster.certificates.ca import (
    MEMBER_CN,
    CaGeneration,
    PrivateKey,
    Subject,
    key_pem,
    member,
    new_key,
    pem,
    requested_key,
)
from etcd_aws_cluster.runtime.client_tls import ClientTls, TlsCredentials


def csr(key: object, name: str = "whatever") -> str:
    """Return a certificate signing request."""
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
    builder = x509.CertificateSigningRequestBuilder().subject_name(subject)
    request = builder.sign(key, hashes.SHA256())
    return request.public_bytes(serialization.Encoding.PEM).decode()


def credentials(ca: CaGeneration, *, now: float, subject: Subject | None = None) -> TlsCredentials:
    """Return a client certificate that is valid for a day. By default it has no common name, like the controller's."""
    key = new_key()
    certificate = ca.issue(subject or Subject(), key.public_key(), valid_for=timedelta(hours=24), now=now)
    return TlsCredentials(
        source="signer", ca=pem(ca.certificate), certificate=pem(certificate), key=key_pem(key), is_supplied=False
    )


@dataclass
class Pki:
    """A CA that writes keys and certificates as files into ``directory``."""

    directory: Path
    ca: CaGeneration = field(default_factory=lambda: CaGeneration.new("etcd", 1, now=time.time()))
    _keys: dict[str, PrivateKey] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.directory.mkdir(parents=True, exist_ok=True)
        (self.directory / "ca.pem").write_text(pem(self.ca.certificate))

    def member_flags(self, name: str, address: str) -> Mapping[str, str]:
        """Issue a member's certificate, and return the etcd flags that use it and verify clients and peers."""
        certificate, key = self.files(name, member("i-0a", address))
        ca = str(self.directory / "ca.pem")
        client_flags = {"cert-file": certificate, "key-file": key, "trusted-ca-file": ca, "client-cert-auth": "true"}
        peer_flags = {f"peer-{option}": value for option, value in client_flags.items()}
        return client_flags | peer_flags | {"peer-cert-allowed-cn": MEMBER_CN}

    def files(self, name: str, subject: Subject) -> tuple[str, str]:
        """Create a key and its certificate. Return the paths of the certificate and of the key."""
        key_file = self.directory / f"{name}-key.pem"
        self._keys[name] = new_key()
        key_file.write_text(key_pem(self._keys[name]))
        self.certify(name, subject)
        return str(self.directory / f"{name}.pem"), str(key_file)

    def certify(self, name: str, subject: Subject, *, valid_for: timedelta = timedelta(hours=1)) -> None:
        """Write a certificate for an existing key, atomically, as the agent does."""
        public_key = requested_key(csr(self._keys[name]))
        certificate = self.ca.issue(subject, public_key, valid_for=valid_for, now=time.time())
        temporary_file = self.directory / "new"
        temporary_file.write_text(pem(certificate))
        temporary_file.rename(self.directory / f"{name}.pem")

    def controller_tls(self) -> ClientTls:
        """Return the controller's TLS credentials."""
        return ClientTls(lambda: credentials(self.ca, now=time.time()), now=time.time)

    def anonymous_context(self) -> ssl.SSLContext:
        """Return the TLS context of a client that trusts the CA and has no certificate."""
        return ssl.create_default_context(cadata=pem(self.ca.certificate))
