"""Compares our list of etcd's flags, and our rules for their values, with the real etcd binaries."""

import re
import subprocess
from contextlib import closing
from datetime import timedelta
from pathlib import Path

import pytest

from etcd_aws_cdk.settings.etcd_flags import known_flags
from etcd_aws_cdk.settings.flag_values import known_gates, value_problems
from etcd_aws_cdk.settings.model import SettingsError
from etcd_aws_cdk.settings.rules import read_settings
from etcd_aws_cluster.etcd.client import EtcdClient
from tests.support.real_etcd import V3, RealEtcd, eventually, find_binary

pytestmark = pytest.mark.real_etcd
ALL = frozenset[str]().union(*(known_flags((3, minor)) for minor in (4, 5, 6, 7)))

SINCE_A_PATCH = {"next-cluster-version-compatible"}
"""Newer than the 3.4 that the tests run."""


def has(etcd: Path, flag: str) -> bool:
    # With --version it does not start, whatever the value.
    command = [str(etcd), f"--{flag}=0", "--version"]
    said = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    return "flag provided but not defined" not in said.stderr


@pytest.mark.parametrize("version", V3)
def test_the_list_has_the_flags_of_each_version_and_no_others(version: str) -> None:
    etcd = find_binary(version)
    major, minor = map(int, version.split("."))
    known = known_flags((major, minor))
    everywhere = frozenset.intersection(*(known_flags((3, each)) for each in (4, 5, 6, 7)))
    assert {flag for flag in ALL - everywhere if has(etcd, flag)} | SINCE_A_PATCH & known == known - everywhere
    helped = subprocess.run([etcd, "--help"], capture_output=True, text=True, timeout=60, check=False)
    named = set(re.findall(r"^  --([a-z0-9-]+)", helped.stdout + helped.stderr, re.MULTILINE)) - {"version"}
    assert {flag for flag in named - known if has(etcd, flag)} == set()  # 3.7 still names two that it has no longer


ANY_RELEASE = {"etcd:etcd_sha256": "0" * 64, "etcd:auth": "manual"}


def is_accepted(version, flags):
    try:
        read_settings(ANY_RELEASE | {"etcd:etcd_version": version, "etcd:etcd_flags": flags})
    except SettingsError:
        return False
    return True


def is_ours(version, flag):
    """Whether the stack controls the flag."""
    try:
        read_settings({"etcd:etcd_version": version, "etcd:etcd_flags": f"--{flag}=1"})
    except SettingsError as error:
        return "the stack controls this flag" in str(error)
    return False


def parses(etcd, flags):
    return subprocess.run([etcd, *flags, "--version"], capture_output=True, timeout=60, check=False).returncode == 0


@pytest.mark.parametrize("version", V3)
def test_each_flag_has_the_type_that_etcd_parses(version):
    etcd, minor = find_binary(version), tuple(map(int, version.split(".")))
    flags = [flag for flag in sorted(known_flags(minor) - SINCE_A_PATCH) if not is_ours(version, flag)]
    only_type = {"heartbeat-interval": "1", "election-timeout": "50000"}
    for value in ("true", "500", "-500", "1m30.5s", "word"):
        others = {flag: only_type | {flag: value} for flag in flags}
        problems = {flag: " ".join(value_problems(others[flag], minor)) for flag in flags}
        accepted = [flag for flag in flags if f"--{flag} to " not in problems[flag]]
        assert parses(etcd, [f"--{flag}={value}" for flag in accepted]), value
        # What etcd parses as any text and checks later is in STARTS.
        later = {flag for flag in flags if flag in " ".join(STARTS)}
        refused = set(flags) - set(accepted) - later
        if value in {"500", "word"}:  # enough to tell the types apart
            assert {flag for flag in refused if parses(etcd, [f"--{flag}={value}"])} == set(), value


@pytest.mark.parametrize("version", V3)
def test_the_feature_gates_are_those_of_each_version(version):
    helped = subprocess.run([find_binary(version), "--help"], capture_output=True, text=True, timeout=60, check=False)
    named = re.findall(r"^ +(\w+)=true\|false", helped.stdout + helped.stderr, re.MULTILINE)
    assert known_gates(tuple(map(int, version.split(".")))) == sorted(named)


SUITE = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"
STARTS = (
    "--heartbeat-interval=500",
    "--heartbeat-interval=0",
    "--heartbeat-interval=0x14 --election-timeout=0144",
    "--heartbeat-interval=21 --election-timeout=100",
    "--election-timeout=50001",
    "--log-level=verbose",
    "--log-level=WARN --log-format=console",
    "--log-format=text",
    "--logger=capnslog",
    "--enable-log-rotation=true",
    "--auth-token=basic",
    "--cipher-suites=AES128",
    "--tls-min-version=1.2",
    "--tls-min-version=TLS1.3 --tls-max-version=TLS1.2",
    f"--tls-min-version=TLS1.3 --cipher-suites={SUITE}",
    f"--tls-min-version=TLS1.2 --cipher-suites={SUITE} --auth-token=simple",
    "--experimental-compact-hash-check-time=0s",
    "--compact-hash-check-time=0s",
    "--experimental-enable-lease-checkpoint-persist=true",
    "--experimental-enable-lease-checkpoint-persist=true --experimental-enable-lease-checkpoint=true",
    "--feature-gates=LeaseCheckpointPersist=true",
    "--feature-gates=LeaseCheckpoint=true",
    "--feature-gates=LeaseCheckpointPersist=true,LeaseCheckpoint=true",
    "--feature-gates=LeaseCheckpoint=true --feature-gates=LeaseCheckpointPersist=true",
    "--feature-gates=LeaseCheckpointPersist=true,LeaseCheckpoint=true --feature-gates=LeaseCheckpoint=false",
    "--feature-gates=LeaseCheckpointPersist=true,LeaseCheckpoint=true,LeaseCheckpoint=false",
    "--feature-gates=InitialCorruptCheck=yes",
    "--feature-gates=CorruptCheck=true",
    "--v2-deprecation=not-yet",
    "--listen-metrics-urls=127.0.0.1:2381",
    "--cors=example.com",
    "--cors=https://example.com",
    "--cors=https://example.com:443",
)


@pytest.mark.parametrize("version", V3)
def test_the_rules_reject_exactly_the_flags_that_etcd_rejects_at_startup(version, tmp_path):
    known, patient = known_flags(tuple(map(int, version.split(".")))), timedelta(seconds=5)
    wrong = []
    for flags in STARTS:
        if not set(re.findall(r"--([a-z0-9-]+)=", flags)) <= known or (version == "3.4" and "--tls-m" in flags):
            continue
        quick = (
            [] if "election" in flags or "heartbeat" in flags else ["--heartbeat-interval=10", "--election-timeout=50"]
        )
        with (
            closing(RealEtcd(find_binary(version), tmp_path, [*flags.split(), *quick])) as hosts,
            EtcdClient(connect_timeout=patient, read_timeout=patient) as etcd,
        ):
            hosts.form(["a"])
            eventually(lambda: not hosts.is_running("a") or etcd.read(hosts.endpoint("a")).is_linearizable)
            if hosts.is_running("a") != is_accepted(version, flags):
                wrong.append((flags, hosts.is_running("a")))
    assert wrong == []
