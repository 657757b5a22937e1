"""The known etcd releases and their checksums.

Also tests infra/etcd_aws_cdk/settings/etcd_versions.py.
"""

import pytest

from etcd_aws_cdk.settings.etcd_versions import DEFAULT, TESTED
from etcd_aws_cdk.settings.known_releases import known_sha256, newest
from etcd_aws_cdk.settings.rules import read_settings


@pytest.mark.parametrize("version", ["3.5.21", TESTED[DEFAULT], "3.6.0", TESTED["3.6"], TESTED["3.7"]])
def test_known_releases_need_no_checksum(version: str) -> None:
    assert read_settings({"etcd:etcd_version": version}).etcd_version == version
    assert set(known_sha256(version)) == {"amd64", "arm64"}


@pytest.mark.parametrize("typed", ["3.6", " 3.6 ", "v3.6", 3.6])
def test_a_minor_version_means_its_newest_known_release(typed: object) -> None:
    version = read_settings({"etcd:etcd_version": typed}).etcd_version
    assert version == newest("3.6")
    assert known_sha256(version)
    assert not known_sha256(f"3.6.{int(version.rpartition('.')[2]) + 1}")
