"""Which etcd a host of the lab runs."""

import base64
from types import SimpleNamespace

import pytest

from etcd_aws_cdk.settings.etcd_versions import LISTED_MINORS, TESTED
from lab.etcds import ANY_RELEASE, Etcds
from lab.hosts.host import Site
from lab.paths import etcd_version

ARCHIVE = "https://example.invalid/etcd-v{}-linux-arm64.tar.gz"


def binary_of(address, etcds):
    user_data = base64.b64encode(f"ETCD_URL='{address}'".encode()).decode()
    return Site.etcd_of(SimpleNamespace(etcd="usual", etcds=etcds), user_data)


def test_a_host_runs_the_release_that_its_user_data_names_and_never_another_one(tmp_path):
    etcds, old, other = Etcds(tmp_path / "etcds"), tmp_path / "old", tmp_path / "other"
    old.touch()
    other.touch()
    etcds.add("3.4.30", old)
    assert binary_of(ARCHIVE.format("3.4.30"), etcds) == old
    assert binary_of(ARCHIVE.format("3.5.99"), etcds) is None
    assert binary_of("s3://archives/etcd.tar.gz", etcds) == "usual"
    etcds.add(ANY_RELEASE, other)
    assert [binary_of(ARCHIVE.format(each), etcds) for each in ("3.4.30", "3.5.99")] == [old, other]


@pytest.mark.real_etcd
@pytest.mark.parametrize("minor", LISTED_MINORS)
def test_the_setting_chooses_the_release(minor, tmp_path):
    etcds = Etcds(tmp_path)
    etcds.fetch({"etcd:etcd_version": minor})
    assert etcd_version(binary_of(ARCHIVE.format(TESTED[minor]), etcds)) == TESTED[minor]
