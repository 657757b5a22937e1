"""The user data as cloud-config and as Ignition: its size, and that it has all files. tests/images boots it.

Also tests infra/etcd_aws_cdk/user_data/cloud_config.py, infra/etcd_aws_cdk/user_data/ignition.py and
infra/etcd_aws_cdk/user_data/compression.py.
"""

import pytest

from etcd_aws_cdk.settings.model import SettingsError
from etcd_aws_cdk.settings.rules import read_settings
from etcd_aws_cdk.user_data import MAX_BYTES, host_files, render_user_data
from etcd_aws_cdk.user_data.cloud_config import render_cloud_config
from tests.infra.user_data.rendering import rendered, variables
from tests.support.host_kinds import (
    DEPLOY_TIME_VALUES,
    KILOBYTE_OF_FLAGS,
    KINDS,
    SCHEMES,
    SYSTEMS,
    VOLUMES,
    read_files,
    settings_of,
)


@pytest.mark.parametrize(("system", "volume", "scheme"), KINDS)
def test_the_user_data_fits_and_contains_every_file(system: str, volume: str, scheme: str) -> None:
    text = rendered(system, volume, scheme)
    assert len(text.encode()) <= MAX_BYTES
    assert "@{" not in text
    assert "__" not in text
    meant = host_files(settings_of(system, volume, scheme), architecture="arm64")
    read = read_files(text)
    assert {file.path for file in meant} == read.keys()
    for file in meant:
        found = read[file.path]
        assert found.text == DEPLOY_TIME_VALUES.fill_in(file.text)
        assert (found.is_program, found.is_started) == (file.is_program, file.is_started)


@pytest.mark.parametrize(("system", "volume", "scheme"), KINDS)
def test_a_kilobyte_of_flags_fits_beside_everything_else(system, volume, scheme):
    largest = {
        "etcd:cluster_name": "n" * 40,
        "etcd:member_logs": system != "flatcar",
        "etcd:etcd_flags": KILOBYTE_OF_FLAGS,
    }
    settings = read_settings(SYSTEMS[system] | VOLUMES[volume] | SCHEMES[scheme] | largest)

    text = render_user_data(settings, architecture="arm64", unknown=DEPLOY_TIME_VALUES)

    assert len(text.encode()) <= MAX_BYTES
    expected = {file.path: DEPLOY_TIME_VALUES.fill_in(file.text) for file in host_files(settings, architecture="arm64")}
    assert {path: file.text for path, file in read_files(text).items()} == expected


def test_flags_that_are_one_byte_too_long_in_the_deployed_user_data_are_refused() -> None:
    files = host_files(settings_of("ubuntu", "root", "http"), architecture="arm64")
    compressed = DEPLOY_TIME_VALUES.fill_in(render_cloud_config(files, compress_programs=True))
    room = MAX_BYTES - len(compressed) - len("    ETCD_LOG_OUTPUTS=\n")
    flags = f"--log-outputs={'a' * (room + 1)}"
    with pytest.raises(SettingsError, match=r"etcd:etcd_flags: got '--log-outputs.*…', expected shorter flags"):
        variables("", "agent", **{"etcd:etcd_flags": flags})


@pytest.mark.parametrize("volume", VOLUMES)
@pytest.mark.parametrize("scheme", SCHEMES)
def test_ubuntu_has_the_same_user_data_as_amazon_linux(volume: str, scheme: str) -> None:
    assert rendered("ubuntu", volume, scheme) == rendered("amazon-linux-2023", volume, scheme)
