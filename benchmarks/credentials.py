"""Certificates and a password for a cluster that is run by hand, like those that the stack gives its cluster."""

import secrets
import ssl
import time
from datetime import timedelta
from typing import TYPE_CHECKING, Final

from etcd_aws_cluster.certificates.ca import CaGeneration, Subject, key_pem, member, new_key, pem
from etcd_aws_cluster.etcd.login import User
from lab.client_tls import CLIENT, ClientFiles, ClientTls

if TYPE_CHECKING:
    from pathlib import Path

_VALIDITY: Final = timedelta(days=1)


class Credentials(ClientTls):
    """A CA, one certificate for all members, and the certificate and the password of an administrator.

    Args:
        folder: gets the files.

    Attributes:
        named_files: a second certificate, which names the administrator, so that gRPC needs no password.
    """

    def __init__(self, folder: Path) -> None:
        self.user = User(str(CLIENT["user"]), secrets.token_hex())
        super().__init__(signer="", environment=dict, folder=folder, password=lambda: self.user.password)
        self._member_certificate = folder / "member.crt"
        self._member_key = folder / "member.key"
        self.named_files = ClientFiles(self.files.ca, folder / "named.crt", folder / "named.key")

        folder.mkdir(parents=True, exist_ok=True)
        ca = CaGeneration.new("by-hand", 1, now=time.time())
        self.files.ca.write_text(pem(ca.certificate), "ascii")
        _issue(ca, member("by-hand", "127.0.0.1"), self._member_certificate, self._member_key)
        _issue(ca, Subject(), self.files.certificate, self.files.key)  # the JSON gateway refuses a common name
        _issue(ca, Subject(self.user.name), self.named_files.certificate, self.named_files.key)

    def renew(self) -> None:
        """Do nothing: there is no signer, and the certificate outlasts a benchmark."""

    def member_flags(self) -> list[str]:
        """The flags with which etcd uses mutual TLS, for clients and for peers."""
        options = {
            "cert-file": self._member_certificate,
            "key-file": self._member_key,
            "trusted-ca-file": self.files.ca,
            "client-cert-auth": "true",
        }
        return [f"--{prefix}{name}={value}" for prefix in ("", "peer-") for name, value in options.items()]

    def client_flags(self) -> list[str]:
        """The flags with which etcdctl and etcd's benchmark tool connect and log in."""
        return [
            f"--cacert={self.files.ca}",
            f"--cert={self.files.certificate}",
            f"--key={self.files.key}",
            f"--user={self.user.name}:{self.user.password}",
        ]

    def context(self) -> ssl.SSLContext:
        """A new TLS context with the client's certificate."""
        context = ssl.create_default_context(cafile=self.files.ca)
        context.load_cert_chain(self.files.certificate, self.files.key)
        return context


def _issue(ca: CaGeneration, subject: Subject, certificate_file: Path, key_file: Path) -> None:
    key = new_key()
    certificate = ca.issue(subject, key.public_key(), valid_for=_VALIDITY, now=time.time())
    certificate_file.write_text(pem(certificate), "ascii")
    key_file.write_text(key_pem(key), "ascii")
