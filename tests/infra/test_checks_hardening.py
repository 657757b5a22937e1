"""Flags from hardening checklists that do harm later get a notice, which does not fail ``cdk deploy --strict``."""

import pytest
from aws_cdk.assertions import Annotations, Match

from etcd_aws_cdk.checks import cipher_suites_warning
from etcd_aws_cdk.settings.rules import read_settings
from tests.support.templates import HTTP, HTTPS, make_stack

RSA = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"
ECDSA = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"
OWN_CERTIFICATES = {
    "etcd:auth": "manual",
    "etcd:pki": "own",
    "etcd:host_tls_source": "ssm:/host",
    "etcd:controller_tls_source": "ssm:/lambda",
}


def test_an_unlimited_log_and_only_rsa_suites_get_notices_and_no_warnings():
    annotations = Annotations.from_stack(make_stack(HTTPS | {"etcd:etcd_flags": f"--max-wals=0 --cipher-suites={RSA}"}))

    annotations.has_info("*", Match.string_like_regexp("--max-wals=0, so etcd never deletes"))
    annotations.has_info("*", Match.string_like_regexp("no client can connect with TLS 1.2"))
    annotations.has_no_warning("*", Match.string_like_regexp("etcd_flags"))


@pytest.mark.parametrize(
    ("context", "flags"),
    [
        (HTTPS, ""),
        (HTTPS, f"--cipher-suites={RSA},{ECDSA}"),
        (HTTPS | OWN_CERTIFICATES, f"--cipher-suites={RSA}"),
        (HTTP, f"--cipher-suites={RSA}"),
    ],
    ids=["no list", "an ECDSA suite", "your own keys", "no TLS"],
)
def test_cipher_suites_that_may_work_get_no_notice(context, flags):
    assert cipher_suites_warning(read_settings(context | {"etcd:etcd_flags": flags})) is None
