"""The lab's client requests a certificate when it needs one, and not in a loop."""

import ssl
import subprocess
from contextlib import suppress
from types import SimpleNamespace

import pytest
import requests

from lab import client_tls
from lab.client_tls import ClientTls
from lab.kv import Kv
from lab.paths import LabError


class Signer:
    """Stands in for the command that requests a certificate, and for the clock."""

    def __init__(self, folder):
        self.folder = folder
        self.works = True
        self.now = 0
        self.requested_at = []

    def run(self, command, **_):
        self.requested_at.append(self.now)
        if not self.works:
            return subprocess.CompletedProcess(command, 1, "", "there is no such function")
        (self.folder / "client.crt").touch()
        return subprocess.CompletedProcess(command, 0, "", "")


@pytest.fixture
def signer(tmp_path, monkeypatch):
    signer = Signer(tmp_path)
    monkeypatch.setattr(client_tls, "subprocess", signer)
    monkeypatch.setattr(client_tls, "time", SimpleNamespace(monotonic=lambda: signer.now))
    monkeypatch.setattr(client_tls, "agent_bundle", lambda: "agent")
    return signer


@pytest.fixture
def tls(signer):
    return ClientTls("signer", dict, signer.folder)


def test_failed_requests_are_repeated_less_and_less_often(signer, tls):
    signer.works = False
    for signer.now in range(25):
        with pytest.raises(LabError, match="there is no such function"):
            tls.ready()

    assert signer.requested_at == [0, 2, 6, 14, 22]


def test_an_explicit_renewal_is_never_skipped(signer, tls):
    tls.ready()
    tls.renew()
    tls.renew()

    assert len(signer.requested_at) == 3


@pytest.mark.parametrize(
    ("error", "renewals"),
    [
        ("[SSL: CERTIFICATE_VERIFY_FAILED] unable to get local issuer certificate", 1),
        ("[SSL: TLSV1_ALERT_UNKNOWN_CA] tlsv1 alert unknown ca", 1),
        ("[SSL: SSLV3_ALERT_BAD_CERTIFICATE] sslv3 alert bad certificate", 1),
        ("[SSL: UNEXPECTED_EOF_WHILE_READING] EOF occurred in violation of protocol", 0),
        ("[SSL: WRONG_VERSION_NUMBER] wrong version number", 0),
    ],
)
def test_only_a_certificate_error_renews_the_certificate(signer, tls, monkeypatch, error, renewals):
    def fail(*_, **__):
        raise requests.exceptions.SSLError(ssl.SSLError(1, error))

    tls.renew()
    monkeypatch.setattr(requests.Session, "post", fail)
    with Kv(tls) as kv:
        for _ in range(3):
            with suppress(requests.exceptions.SSLError):
                kv.put("https://127.0.0.1:2379", "key", "value")

    assert len(signer.requested_at) == 1 + renewals
