"""Keys in CDK context that look like settings."""

import re

import pytest

from etcd_aws_cdk.settings.model import Settings, SettingsError
from etcd_aws_cdk.settings.rules import read_settings


def test_keys_of_other_tools_are_ignored() -> None:
    keys = ("@aws-cdk/core:something", "cli-telemetry", "availability-zones:account=1:region=eu-west-1", "aws-cdk:size")
    assert read_settings(dict.fromkeys(keys, "x")) == read_settings({}) == Settings()


@pytest.mark.parametrize(("key", "meant"), [("size", "size"), ("cluster-name", "cluster_name"), ("vpcid", "vpc_id")])
def test_a_key_without_its_prefix_is_refused_with_the_correct_key(key: str, meant: str) -> None:
    with pytest.raises(SettingsError, match=f"^{key}: this key has no effect, expected the key etcd:{meant}[.] .*'5'"):
        read_settings({key: "5"})


@pytest.mark.parametrize("key", ["etcd_size", "etcd-size", "etcd.size", "Etcd:size", " etcd:size", "Size"])
def test_a_misspelled_prefix_is_refused_with_the_correct_key(key: str) -> None:
    with pytest.raises(
        SettingsError, match=f"^{re.escape(key)}: this key has no effect, expected the key etcd:size[.] .*value 5,"
    ):
        read_settings({key: 5})
