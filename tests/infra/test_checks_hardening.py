"""Flags from hardening checklists that do harm later are refused, by errors that do not stop a deletion."""

import aws_cdk as cdk
import pytest

from etcd_aws_cdk.checks import check_cluster
from etcd_aws_cdk.settings.rules import read_settings
from tests.support.templates import HTTP, HTTPS, make_app

RSA = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"
ECDSA = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"
OWN_CERTIFICATES = {
    "etcd:auth": "manual",
    "etcd:pki": "own",
    "etcd:host_tls_source": "ssm:/host",
    "etcd:controller_tls_source": "ssm:/lambda",
}


def errors_of(context, flags):
    stack = cdk.Stack(make_app(), "Stack")
    check_cluster(stack, read_settings(context | {"etcd:etcd_flags": flags}), has_own_stack=True)
    return [entry.data for entry in stack.node.metadata if entry.type == "aws:cdk:error"]


@pytest.mark.parametrize(
    ("flags", "remedy"),
    [
        ("--max-wals=0", "Remove the flag"),
        ("--max-wals 0x0", "Remove the flag"),
        (f"--cipher-suites={RSA}", f"Add a suite such as {ECDSA}"),
        ("--cipher-suites=TLS_AES_128_GCM_SHA256", "--tls-min-version=TLS1.3"),
    ],
)
def test_an_unlimited_log_and_suites_that_the_keys_cannot_use_are_refused(flags, remedy):
    (error,) = errors_of(HTTPS, flags)
    assert remedy in error


@pytest.mark.parametrize(
    ("context", "flags"),
    [
        (HTTPS, "--max-wals=5"),
        (HTTPS, f"--cipher-suites={RSA},{ECDSA}"),
        (HTTPS | OWN_CERTIFICATES, f"--cipher-suites={RSA}"),
        (HTTP, f"--cipher-suites={RSA}"),
    ],
    ids=["no list", "an ECDSA suite", "your own keys", "no TLS"],
)
def test_flags_that_may_work_are_accepted(context, flags):
    assert errors_of(context, flags) == []
