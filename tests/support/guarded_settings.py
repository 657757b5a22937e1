"""Settings and member versions for tests of the deployment guard."""

from dataclasses import replace

from etcd_aws_cluster.core.facts.model import MemberStatus
from etcd_aws_cluster.deployment.guard.rules import GuardedSettings
from etcd_aws_cluster.etcd.wire import parse_versions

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


def member_running(release: str, cluster: str = "") -> MemberStatus:
    """Return the status of a member, with its versions. The cluster's version defaults to the release's."""
    versions = parse_versions({"etcdserver": release, "etcdcluster": cluster or release})
    return MemberStatus(
        endpoint="http://10.0.0.4:2379", version=release, older_cluster_version=versions.older_cluster_version
    )
