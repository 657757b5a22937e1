"""Settings and member versions for tests of the deployment guard."""

from __future__ import annotations

from dataclasses import replace

from etcd_aws_cluster.deployment.guard.rules import GuardedSettings
from etcd_aws_cluster.etcd.wire import Versions

PLAIN = GuardedSettings(
    etcd_version="3.5.30",
    etcd_client_scheme="http",
    etcd_peer_scheme="http",
    etcd_client_port="2379",
    etcd_peer_port="2380",
    tls_transition="false",
    pki="automatic",
    ca_signing="1",
    ca_trusted="1",
)
SWITCHING = replace(PLAIN, tls_transition="true")
SECURE_SWITCHING = replace(SWITCHING, etcd_client_scheme="https", etcd_peer_scheme="https")
SECURE = replace(SECURE_SWITCHING, tls_transition="false")


def versions_of(release: str, cluster: str = "") -> Versions:
    """Return the versions that a member reports. The cluster's version defaults to the release's minor version."""
    return Versions(server=_minor_version(release), cluster=_minor_version(cluster or release), text=release)


def _minor_version(version: str) -> tuple[int, int]:
    major, minor, *_ = version.split(".")
    return int(major), int(minor)
