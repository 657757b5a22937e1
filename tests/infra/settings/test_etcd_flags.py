"""The flags that each version of etcd has, and the flags for the hash check."""

import pytest

from etcd_aws_cdk.settings.etcd_flags import with_hash_check
from etcd_aws_cdk.settings.rules import read_settings
from tests.infra.settings.reading import refusal


@pytest.mark.parametrize(
    ("version", "flags", "instead"),
    [
        (
            "3.5",
            "--feature-gates=CompactHashCheck=true,FastLeaseKeepAlive=true",
            "expected --experimental-compact-hash-check-enabled, because etcd 3.5 has no flag --feature-gates",
        ),
        ("3.5", "--corrupt-check-time=1h", "expected --experimental-corrupt-check-time=1h, because"),
        ("3.5", "--hartbeat-interval=200", "expected --heartbeat-interval=200, because etcd 3.5 has no flag"),
        ("3.6", "--enable-v2=true", "expected nothing (move your clients to the v3 API), because"),
        (
            "3.6",
            "--experimental-initial-corrupt-check=true --feature-gates=InitialCorruptCheck=true",
            "expected --feature-gates=InitialCorruptCheck=true without --experimental-initial-corrupt-check",
        ),
        (
            "3.7",
            "--experimental-initial-corrupt-check=true",
            "expected --feature-gates=InitialCorruptCheck=true, because",
        ),
        ("3.7", "--experimental-corrupt-check-time=1h", "expected --corrupt-check-time=1h, because"),
        ("3.7", "--experimental-nothing=2", "expected nothing, because etcd 3.7 has no flag --experimental-nothing"),
    ],
)
def test_a_flag_that_the_version_lacks_is_refused_with_its_replacement(version: str, flags: str, instead: str) -> None:
    assert instead in refusal(etcd_version=version, etcd_flags=flags)


@pytest.mark.parametrize(
    ("version", "flags"),
    [
        ("3.5", "--enable-v2=true --experimental-initial-corrupt-check=true"),
        ("3.6", "--experimental-initial-corrupt-check=true --feature-gates=CompactHashCheck=true"),
        ("3.7", "--corrupt-check-time=1h --feature-gates=InitialCorruptCheck=true"),
    ],
)
def test_a_flag_that_the_version_has_is_accepted(version: str, flags: str) -> None:
    assert read_settings({"etcd:etcd_version": version, "etcd:etcd_flags": flags, "etcd:auth": "manual"})


@pytest.mark.parametrize(
    ("release", "yours", "found"),
    [
        ("3.4.45", "", ""),
        ("3.5.9", "", ""),
        ("3.5.10", "", "experimental-compact-hash-check-enabled=true"),
        ("3.5.33", "experimental-compact-hash-check-enabled=false", "experimental-compact-hash-check-enabled=false"),
        ("3.6.17", "", "feature-gates=CompactHashCheck=true"),
        ("3.6.17", "feature-gates=CompactHashCheck=false", "feature-gates=CompactHashCheck=false"),
        # etcd does not start with both flags.
        ("3.6.17", "experimental-compact-hash-check-enabled=false", "experimental-compact-hash-check-enabled=false"),
    ],
)
def test_the_hash_check_is_enabled_unless_a_flag_overrides_it(release: str, yours: str, found: str) -> None:
    flags = with_hash_check(dict(flag.split("=", 1) for flag in yours.split()), tuple(map(int, release.split("."))))
    assert " ".join(f"{name}={value}" for name, value in flags.items() if not name.endswith("time")) == found


def test_repeated_feature_gates_are_merged_in_their_order_and_other_flags_keep_their_last_value():
    flags = [
        "--feature-gates=StopGRPCServiceOnDefrag=true",
        "--log-level=debug",
        "--feature-gates=InitialCorruptCheck=true",
        "--log-level=warn",
    ]

    settings = read_settings({"etcd:etcd_version": "3.7", "etcd:etcd_flags": flags, "etcd:auth": "manual"})

    assert settings.etcd_flag_values == {
        "feature-gates": "StopGRPCServiceOnDefrag=true,InitialCorruptCheck=true",
        "log-level": "warn",
    }
