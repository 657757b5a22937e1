"""The flags of etcd's minor versions.

Members get flags as environment variables, and etcd ignores unknown variables. So a flag that a version lacks would
have no effect, and only etcd's log would show that.
"""

import difflib
from collections.abc import Iterator, Mapping

from etcd_aws_cluster.core.facts.releases import HASH_CHECK_SINCE

Minor = tuple[int, int]


def _names(text: str) -> frozenset[str]:
    return frozenset(text.split())


# tests/contract/infra/settings/test_etcd_flags.py compares these lists with the etcd binaries.
_ADDED = {
    (3, 4): _names(
        """
        advertise-client-urls auth-token auth-token-ttl auto-compaction-mode auto-compaction-retention
        auto-tls backend-batch-interval backend-batch-limit bcrypt-cost cert-file cipher-suites
        client-cert-allowed-hostname client-cert-auth client-crl-file config-file cors data-dir debug
        discovery discovery-fallback discovery-proxy discovery-srv discovery-srv-name election-timeout
        enable-grpc-gateway enable-pprof enable-v2 experimental-backend-bbolt-freelist-type
        experimental-compaction-batch-limit experimental-corrupt-check-time
        experimental-enable-lease-checkpoint experimental-enable-lease-checkpoint-persist
        experimental-enable-v2v3 experimental-initial-corrupt-check
        experimental-peer-skip-client-san-verification experimental-warning-apply-duration
        experimental-watch-progress-notify-interval force-new-cluster grpc-keepalive-interval
        grpc-keepalive-min-time grpc-keepalive-timeout heartbeat-interval host-whitelist
        initial-advertise-peer-urls initial-cluster initial-cluster-state initial-cluster-token
        initial-election-tick-advance key-file listen-client-http-urls listen-client-urls listen-metrics-urls
        listen-peer-urls log-level log-output log-outputs log-package-levels logger max-concurrent-streams
        max-request-bytes max-snapshots max-txn-ops max-wals metrics name next-cluster-version-compatible
        peer-auto-tls peer-cert-allowed-cn peer-cert-allowed-hostname peer-cert-file peer-client-cert-auth
        peer-crl-file peer-key-file peer-trusted-ca-file pre-vote proxy proxy-dial-timeout proxy-failure-wait
        proxy-read-timeout proxy-refresh-interval proxy-write-timeout quota-backend-bytes snapshot-count
        strict-reconfig-check tls-max-version tls-min-version trusted-ca-file unsafe-no-fsync wal-dir
        """
    ),
    (3, 5): _names(
        """
        backend-bbolt-freelist-type client-cert-file client-key-file enable-log-rotation
        experimental-bootstrap-defrag-threshold-megabytes experimental-compact-hash-check-enabled
        experimental-compact-hash-check-time experimental-compaction-sleep-interval
        experimental-distributed-tracing-address experimental-distributed-tracing-instance-id
        experimental-distributed-tracing-sampling-rate experimental-distributed-tracing-service-name
        experimental-downgrade-check-time experimental-enable-distributed-tracing experimental-memory-mlock
        experimental-snapshot-catchup-entries experimental-stop-grpc-service-on-defrag
        experimental-txn-mode-write-with-shared-buffer log-rotation-config-json peer-client-cert-file
        peer-client-key-file raft-read-timeout raft-write-timeout self-signed-cert-validity
        socket-reuse-address socket-reuse-port v2-deprecation
        """
    ),
    (3, 6): _names(
        """
        bootstrap-defrag-threshold-megabytes compact-hash-check-time compaction-batch-limit
        compaction-sleep-interval corrupt-check-time discovery-cacert discovery-cert discovery-dial-timeout
        discovery-endpoints discovery-insecure-skip-tls-verify discovery-insecure-transport
        discovery-keepalive-time discovery-keepalive-timeout discovery-key discovery-password
        discovery-request-timeout discovery-token discovery-user distributed-tracing-address
        distributed-tracing-instance-id distributed-tracing-sampling-rate distributed-tracing-service-name
        downgrade-check-time enable-distributed-tracing experimental-warning-unary-request-duration
        feature-gates log-format max-learners memory-mlock peer-skip-client-san-verification
        snapshot-catchup-entries warning-apply-duration warning-unary-request-duration
        watch-progress-notify-interval
        """
    ),
}
_REMOVED = {
    (3, 5): _names(
        """
        debug experimental-backend-bbolt-freelist-type log-output log-package-levels
        next-cluster-version-compatible
        """
    ),
    (3, 6): _names(
        """
        enable-v2 experimental-enable-v2v3 proxy proxy-dial-timeout proxy-failure-wait proxy-read-timeout
        proxy-refresh-interval proxy-write-timeout
        """
    ),
    (3, 7): _names(
        """
        discovery discovery-proxy experimental-bootstrap-defrag-threshold-megabytes
        experimental-compact-hash-check-enabled experimental-compact-hash-check-time
        experimental-compaction-batch-limit experimental-compaction-sleep-interval
        experimental-corrupt-check-time experimental-distributed-tracing-address
        experimental-distributed-tracing-instance-id experimental-distributed-tracing-sampling-rate
        experimental-distributed-tracing-service-name experimental-downgrade-check-time
        experimental-enable-distributed-tracing experimental-enable-lease-checkpoint
        experimental-enable-lease-checkpoint-persist experimental-initial-corrupt-check
        experimental-memory-mlock experimental-peer-skip-client-san-verification
        experimental-snapshot-catchup-entries experimental-stop-grpc-service-on-defrag
        experimental-txn-mode-write-with-shared-buffer experimental-warning-apply-duration
        experimental-warning-unary-request-duration experimental-watch-progress-notify-interval
        """
    ),
}
"""The flags that each minor version added and removed."""

_GATES = {
    "experimental-compact-hash-check-enabled": "CompactHashCheck",
    "experimental-enable-lease-checkpoint": "LeaseCheckpoint",
    "experimental-enable-lease-checkpoint-persist": "LeaseCheckpointPersist",
    "experimental-initial-corrupt-check": "InitialCorruptCheck",
    "experimental-stop-grpc-service-on-defrag": "StopGRPCServiceOnDefrag",
    "experimental-txn-mode-write-with-shared-buffer": "TxnModeWriteWithSharedBuffer",
}
"""Flags that became feature gates in 3.6: https://etcd.io/docs/v3.6/feature-gates/"""


def with_hash_check(flags: Mapping[str, str], version: tuple[int, ...]) -> Mapping[str, str]:
    """Add the flags that make members compare hashes of their data after each compaction (decision 0025).

    Args:
        flags: The operator's flags by name, without ``--``. They take precedence.
        version: A release such as (3, 6, 17).
    """
    if version < HASH_CHECK_SINCE:  # older releases lack the check, or raise false alarms with it
        return flags
    enable_flag = "experimental-compact-hash-check-enabled"
    interval_flag = "experimental-compact-hash-check-time"
    if version < (3, 6):
        return {enable_flag: "true", interval_flag: "10m", **flags}

    # Since 3.6, a feature gate enables the check, and the interval's flag has no "experimental-".
    gate = _GATES[enable_flag]
    operator_gates = flags.get("feature-gates", "")
    operator_has_decided = enable_flag in flags or f"{gate}=" in operator_gates
    if not operator_has_decided:
        flags = {**flags, "feature-gates": f"{gate}=true,{operator_gates}".rstrip(",")}

    if interval_flag in flags:  # 3.6 accepts the old and the new name, but does not start if both are set
        return flags
    return {interval_flag.removeprefix("experimental-"): "10m", **flags}


def known_flags(minor: Minor) -> frozenset[str]:
    """Return the names of all flags of a minor version such as (3, 6), without ``--``. Empty before 3.4."""
    added = (names for version, names in _ADDED.items() if version <= minor)
    removed = (names for version, names in _REMOVED.items() if version <= minor)
    return frozenset().union(*added).difference(*removed)


def flag_problems(flags: Mapping[str, str], minor: Minor) -> Iterator[str]:
    """Yield what to use instead, and why, for each flag that this version lacks or that conflicts with another flag.

    Each message continues the word "expected" in a SettingsError.

    Args:
        flags: The values by flag name, without ``--``.
        minor: A minor version such as (3, 6).
    """
    known = known_flags(minor)
    if not known:  # there is no list of flags for versions before 3.4
        return

    major_number, minor_number = minor
    gates = flags.get("feature-gates", "")
    for flag, value in flags.items():
        stable_name = flag.removeprefix("experimental-")
        is_set_under_both_names = stable_name != flag and stable_name in flags and stable_name in known
        is_also_set_as_gate = flag in _GATES and f"{_GATES[flag]}=" in gates
        if flag not in known:
            yield f"{_replacement(flag, value, known)}, because etcd {major_number}.{minor_number} has no flag --{flag}"
        elif is_set_under_both_names:
            yield f"--{stable_name} without --{flag}, because etcd does not start if both are set"
        elif is_also_set_as_gate:
            yield f"--feature-gates={gates} without --{flag}, because etcd does not start if both are set"


def _replacement(flag: str, value: str, known: frozenset[str]) -> str:
    """Suggest what to use instead of a flag that this etcd version lacks. ``known`` holds the version's flags.

    The result follows the word "expected" in an error. It is the word "nothing" if there is no replacement.
    """
    if flag in _GATES and "feature-gates" in known:  # since 3.6, feature gates replace these flags
        return f"--feature-gates={_GATES[flag]}={value}"
    if flag == "feature-gates":  # before 3.6, each of these features has an experimental flag
        gates = [gate.partition("=")[0] for gate in value.split(",")]
        old_flags = [f"--{old_flag}" for old_flag, gate in _GATES.items() if gate in gates and old_flag in known]
        return " and ".join(old_flags) or "nothing"
    if flag in {"enable-v2", "experimental-enable-v2v3"}:
        return "nothing (move your clients to the v3 API)"

    stable_name = flag.removeprefix("experimental-")
    for name in (stable_name, f"experimental-{stable_name}"):
        if name in known:
            return f"--{name}={value}"

    exists_in_another_version = any(flag in names for names in _ADDED.values())
    if exists_in_another_version:  # then it is not a typing error, so a similar name would be a wrong suggestion
        return "nothing"
    similar_flags = difflib.get_close_matches(flag, known, n=1, cutoff=0.8)
    return f"--{similar_flags[0]}={value}" if similar_flags else "nothing"
