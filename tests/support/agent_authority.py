"""A CA for the tests, made with `cryptography` and not with the agent's code."""

import datetime as dt
import ipaddress
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cached_property

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from etcd_aws_agent.render import MEMBER_CN

HOUR_S = 3600.0
_SERVER_AND_CLIENT = (ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH)
_CA_KEY_USAGE = x509.KeyUsage(
    digital_signature=True,
    key_cert_sign=True,
    crl_sign=True,
    content_commitment=False,
    key_encipherment=False,
    data_encipherment=False,
    key_agreement=False,
    encipher_only=False,
    decipher_only=False,
)


def new_key() -> ec.EllipticCurvePrivateKey:
    return ec.generate_private_key(ec.SECP256R1())


@dataclass
class Authority:
    """Issues any certificate, including invalid ones.

    Attributes:
        root: The CA that has signed this CA's certificate. Without it, the certificate is self-signed.
    """

    name: str = "ca"
    key: ec.EllipticCurvePrivateKey = field(default_factory=new_key)
    root: Authority | None = None

    @cached_property
    def pem(self) -> str:
        """The CA's own certificate."""
        issuer = self.root or self
        builder = _builder(_name(self.name), _name(issuer.name), self.key.public_key(), -HOUR_S, 1000 * HOUR_S)
        builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        builder = builder.add_extension(_CA_KEY_USAGE, critical=True)
        builder = builder.add_extension(
            x509.SubjectKeyIdentifier.from_public_key(self.key.public_key()), critical=False
        )
        return _sign(builder, issuer.key)

    def issue(
        self,
        public_key: ec.EllipticCurvePublicKey,
        name: str,
        addresses: Sequence[str],
        *,
        dns_names: Sequence[str] = (),
        since_s: float = -HOUR_S,
        until_s: float = 10 * HOUR_S,
        usages: Sequence[x509.ObjectIdentifier] = _SERVER_AND_CLIENT,
    ) -> str:
        """Return a certificate in PEM format. It is valid from ``since_s`` to ``until_s`` seconds from now."""
        builder = _builder(_name(name), _name(self.name), public_key, since_s, until_s)
        names = [x509.IPAddress(ipaddress.ip_address(address)) for address in addresses]
        names += [x509.DNSName(dns_name) for dns_name in dns_names]
        if names:
            builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
        builder = builder.add_extension(x509.ExtendedKeyUsage(list(usages)), critical=False)
        return _sign(builder, self.key)

    def sign_request(self, csr_pem: str, addresses: Sequence[str], **validity: float) -> str:
        """Return a member's certificate for the key in a certificate request."""
        csr = x509.load_pem_x509_csr(csr_pem.encode())
        assert csr.is_signature_valid
        public_key = csr.public_key()
        assert isinstance(public_key, ec.EllipticCurvePublicKey)
        return self.issue(public_key, MEMBER_CN, addresses, **validity)


def key_pem(key: ec.EllipticCurvePrivateKey) -> str:
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()


def _sign(builder: x509.CertificateBuilder, key: ec.EllipticCurvePrivateKey) -> str:
    """Return the certificate in PEM format. Python's clients refuse one that does not identify its issuer's key."""
    issuer_key = x509.AuthorityKeyIdentifier.from_issuer_public_key(key.public_key())
    certificate = builder.add_extension(issuer_key, critical=False).sign(key, hashes.SHA256())
    return certificate.public_bytes(Encoding.PEM).decode()


def _name(name: str) -> x509.Name:
    if not name:
        return x509.Name([x509.NameAttribute(NameOID.ORGANIZATION_NAME, "without a common name")])
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])


def _builder(
    subject: x509.Name, issuer: x509.Name, public_key: ec.EllipticCurvePublicKey, since_s: float, until_s: float
) -> x509.CertificateBuilder:
    now = dt.datetime.fromtimestamp(time.time(), dt.UTC)
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(public_key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now + dt.timedelta(seconds=since_s))
        .not_valid_after(now + dt.timedelta(seconds=until_s))
    )
