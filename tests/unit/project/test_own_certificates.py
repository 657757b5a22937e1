"""Runs the manual's check of a member's new certificate, and measures a certificate that members share."""

import ipaddress
import json
import re
import shlex
import subprocess

import pytest

from lab.paths import ROOT
from tests.support.agent_authority import HOUR_S, Authority, key_pem, new_key

PAGE = (ROOT / "docs" / "tls.md").read_text("utf-8")
NAME = "orders.etcd.internal"
ROOT_CA = Authority("root")
ISSUER = Authority("issuer", root=ROOT_CA)
NEXT_ISSUER = Authority("next issuer", root=ROOT_CA)
MAX_SECRET_BYTES = 65_536


def chain(issuer, common_name="member", dns_names=(NAME,), addresses=("10.0.0.4",), **validity):
    return issuer.issue(new_key().public_key(), common_name, addresses, dns_names=dns_names, **validity) + issuer.pem


@pytest.fixture
def openssl(tmp_path):
    """Run one of the manual's commands for new.crt, and return its output."""

    def run(subcommand, present_ca, new_cert):
        (tmp_path / "present-ca.crt").write_text(present_ca.pem, "utf-8")
        (tmp_path / "new.crt").write_text(new_cert, "utf-8")
        (command,) = re.findall(rf"openssl {subcommand} .* new\.crt", PAGE)
        process = subprocess.run(shlex.split(command), cwd=tmp_path, capture_output=True, text=True, check=False)
        return process.stdout + process.stderr

    return run


@pytest.mark.parametrize(
    ("present_ca", "new_cert"),
    [
        pytest.param(ROOT_CA, chain(NEXT_ISSUER), id="any issuer below the trusted root"),
        pytest.param(ISSUER, chain(ISSUER), id="a trusted issuer that is not a root"),
    ],
)
def test_a_good_renewal_passes_both_commands(openssl, present_ca, new_cert):
    assert "new.crt: OK" in openssl("verify", present_ca, new_cert)
    assert NAME in openssl("x509", present_ca, new_cert)


@pytest.mark.parametrize(
    ("present_ca", "new_cert"),
    [
        pytest.param(ROOT_CA, chain(ISSUER, dns_names=["localhost"]), id="without the cluster's name"),
        pytest.param(ROOT_CA, chain(ISSUER, dns_names=[f"*.{NAME}"]), id="with only the wildcard"),
        pytest.param(ROOT_CA, chain(ISSUER).removesuffix(ISSUER.pem), id="without its intermediate CA"),
        pytest.param(ISSUER, chain(NEXT_ISSUER), id="from an issuer that members do not trust"),
        pytest.param(ROOT_CA, chain(Authority("next root")), id="from another root"),
        pytest.param(ROOT_CA, chain(ISSUER, until_s=-HOUR_S / 2), id="expired"),
    ],
)
def test_a_bad_renewal_fails_the_verification(openssl, present_ca, new_cert):
    assert "verification failed" in openssl("verify", present_ca, new_cert)


def test_only_the_second_command_finds_a_name_that_is_only_the_common_name(openssl):
    new_cert = chain(ISSUER, common_name=NAME, dns_names=[])

    assert "new.crt: OK" in openssl("verify", ROOT_CA, new_cert)
    assert NAME not in openssl("x509", ROOT_CA, new_cert)


def shared_secret_bytes(prefix_length):
    subnets = [ipaddress.ip_network(f"10.{zone}.0.0/{prefix_length}") for zone in range(3)]
    addresses = [address for subnet in subnets for address in subnet]
    return len(json.dumps({"ca": ROOT_CA.pem, "cert": chain(ISSUER, addresses=addresses), "key": key_pem(new_key())}))


def test_the_manual_names_the_largest_subnets_whose_addresses_fit_into_a_secret():
    (prefix_length,) = map(int, re.findall(r" /(\d+)\b", PAGE))

    assert shared_secret_bytes(prefix_length) <= MAX_SECRET_BYTES < shared_secret_bytes(prefix_length - 1)
