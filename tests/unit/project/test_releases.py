"""The list of etcd's releases, and what both the command and the controller know about them."""

import re
from datetime import date

import pytest

from etcd_aws_cdk.settings import known_releases as releases
from etcd_aws_cdk.settings.etcd_flags import flag_problems, with_hash_check
from etcd_aws_cluster.core.facts.releases import (
    remembers_checksums,
)


def test_the_list_has_two_checksums_for_each_release_in_order() -> None:
    lines = releases.LIST.read_text(encoding="ascii").splitlines()
    found = [re.fullmatch(r"[0-9a-f]{64}  etcd-v([0-9.]+)-linux-(amd64|arm64)\.tar\.gz", line) for line in lines]
    names = [(releases.release(match[1]), match[2]) for match in found if match]
    assert len(names) == len(lines)
    assert names == sorted({(version, processor) for version, _ in names for processor in ("amd64", "arm64")})
    assert len({line.partition(" ")[0] for line in lines}) == len(lines)


def test_each_release_with_checksums_has_a_date() -> None:
    versions = set(re.findall(r"etcd-v([0-9.]+)-", releases.LIST.read_text(encoding="ascii")))
    assert versions <= releases.release_dates().keys()


@pytest.mark.parametrize(
    ("version", "description"),
    [
        ("3.7.9", "etcd 3.7.9 is 31 d old. 3.7.10 is newer."),
        ("3.7.10", "etcd 3.7.10 is 0 d old."),
        ("3.7.11", "The age of etcd 3.7.11 is unknown."),
        ("2.3.8", "The age of etcd 2.3.8 is unknown."),
    ],
)
def test_a_release_is_described_with_its_age_and_the_end_of_the_list(version, description, monkeypatch, tmp_path):
    monkeypatch.setattr(releases, "DATES", tmp_path / "dates")
    releases.DATES.write_text("3.7.9  2027-01-01\n3.7.10  2027-02-02\n3.8.0  2027-01-15\n")

    described = releases.describe_age(version, today=date(2027, 2, 1))

    assert described == f"{description} This version of etcd-aws knows no release after 2027-02-02."


@pytest.mark.parametrize(("minor", "newest"), [("3.4", "3.4.45"), ("2.3", "2.3.8"), ("3", ""), ("3.99", ""), ("", "")])
def test_the_newest_release_of_a_minor_version_without_checksums(minor: str, newest: str) -> None:
    assert releases.newest(minor) == newest


def test_the_newest_release_is_the_highest_number_and_not_the_last_in_the_alphabet() -> None:
    assert releases.release(releases.newest("3.6")) >= (3, 6, 17)


def test_stack_and_controller_agree_on_which_releases_have_the_data_check() -> None:
    for version in ("3.4.40", "3.5.9", "3.5.10", "3.6.17", "3.7.3"):
        assert bool(with_hash_check({}, releases.release(version))) is remembers_checksums(version)


def test_etcd_3_6_never_gets_a_flag_under_both_its_old_and_its_new_name() -> None:
    """It would exit with "cannot set --experimental-X and --X at the same time"."""
    old = {"experimental-compact-hash-check-time": "3m"}
    assert with_hash_check(old, (3, 6, 17)) == {**old, "feature-gates": "CompactHashCheck=true"}
    (problem,) = flag_problems({**old, "compact-hash-check-time": "3m"}, (3, 6))
    assert problem.startswith("--compact-hash-check-time without --experimental-")
