"""The sizes of etcd's log, its database and its volume."""

import re
import shutil
import subprocess

import pytest
from aws_cdk.assertions import Annotations, Match

from etcd_aws_cdk.settings.model import SettingsError
from etcd_aws_cdk.settings.recommended import TRIAL
from etcd_aws_cdk.settings.rules import read_settings
from etcd_aws_cdk.settings.sizing import (
    log_files_warning,
    log_warning,
    memory_warning,
    retention_warning,
    usable_mib,
    volume_warning,
)
from etcd_aws_cdk.user_data.host_files import agent_environment
from lab.paths import ROOT
from tests.infra.settings.reading import settings
from tests.support.templates import ATTACHED, make_stack

LOCAL_DISK = {"data_volume": "instance-store", "instance_type": "m7gd.medium"}


@pytest.mark.parametrize(
    ("given", "count"),
    [
        ({}, 7611),
        ({"volume_gib": 9}, 327),
        ({"volume_gib": 100}, 10_000),
        ({"data_volume": "ebs", "data_volume_gib": 5}, 409),
        ({"data_volume": "ebs", "data_volume_gib": 33, "quota_mib": 16384}, 213),
        ({"data_volume": "instance-store", "instance_type": "m7gd.medium"}, 10_000),
        ({"etcd_flags": "--max-request-bytes=10485760"}, 1141),
        ({"etcd_flags": "--snapshot-count=100000"}, 100_000),
    ],
)
def test_the_log_fits_into_the_volume_unless_the_user_sets_its_length(given, count):
    assert int(agent_environment(settings(**given), "arm64")["ETCD_SNAPSHOT_COUNT"]) == count
    assert bool(log_warning(settings(**given))) is (count == 100_000)


@pytest.mark.parametrize(
    ("given", "warning"),
    [
        ({}, None),
        ({"etcd_flags": "--max-wals=500", **LOCAL_DISK}, None),
        ({"etcd_flags": "--max-wals=5", "data_volume": "ebs", "data_volume_gib": 33, "quota_mib": 16384}, None),
        ({"etcd_flags": "--max-wals=9", "volume_gib": 9}, None),
        ({"etcd_flags": "--max-wals=10", "volume_gib": 9}, "(etcd:volume_gib) has room for only 9,"),
    ],
)
def test_more_log_files_than_fit_the_volume_get_a_warning(given, warning):
    message = log_files_warning(settings(**given))
    if warning is None:
        assert message is None
    else:
        assert warning in message


def test_synthesis_warns_of_settings_that_may_fill_the_volume_or_the_database():
    context = {
        "etcd:etcd_flags": "--snapshot-count=100000",
        "etcd:volume_gib": 37,
        "etcd:quota_mib": 16384,
        "etcd:compaction_retention_hours": 720,
    }
    annotations = Annotations.from_stack(make_stack(context))

    for warning in ("only 213 requests", "volume_gib=37 leaves too little .* at least 38", "=720: .* never compacts"):
        annotations.has_warning("*", Match.string_like_regexp(warning))


@pytest.mark.parametrize(("hours", "warns"), [(0, False), (1, False), (72, False), (73, True)])
def test_synthesis_warns_only_of_a_retention_that_may_exceed_a_members_lifetime(hours, warns):
    assert bool(retention_warning(settings(compaction_retention_hours=hours))) is warns


def test_a_volume_that_only_its_file_system_makes_too_small_is_accepted_with_a_warning():
    large = {"data_volume": "ebs", "quota_mib": 16384}
    with pytest.raises(SettingsError, match="at least 34"):
        settings(**large, data_volume_gib=32)
    assert "at least 34" in volume_warning(settings(**large, data_volume_gib=33))
    assert volume_warning(settings(**large, data_volume_gib=34)) is None
    assert volume_warning(settings()) is None


@pytest.mark.skipif(not shutil.which("mkfs.ext4"), reason="not run: it needs mkfs.ext4")
@pytest.mark.parametrize("gib", [1, 2, 5, 17, 20, 100])
def test_the_data_volumes_file_system_leaves_the_planned_space(tmp_path, gib):
    script = (ROOT / "infra/etcd_aws_cdk/user_data/files/data-volume.sh").read_text()
    command = re.search(r"(mkfs\.ext4 .*) -L ", script)[1].split()
    disk = tmp_path / "disk"
    with disk.open("wb") as file:
        file.truncate(gib * 1024**3)

    subprocess.run([*command, "-E", "lazy_journal_init=1", disk], check=True)
    report = subprocess.run(["dumpe2fs", "-h", disk], capture_output=True, text=True, check=True).stdout
    disk.unlink()

    counts = {name: int(count) for name, count in re.findall(r"^([\w ]+):\s+(\d+)$", report, re.MULTILINE)}
    free_bytes = (counts["Free blocks"] - counts["Reserved block count"]) * counts["Block size"]
    assert free_bytes >= usable_mib(gib) * 1024**2


EIGHT_GIB = {"etcd:quota_mib": 8192, "etcd:volume_gib": 40, "etcd:size": 9}


@pytest.mark.parametrize(
    ("context", "warns"),
    [
        (EIGHT_GIB | {"etcd:continuous_backup": True}, True),
        (EIGHT_GIB | {"etcd:continuous_backup": True, "etcd:quota_mib": 4608}, False),
        (EIGHT_GIB, False),
    ],
)
def test_synthesis_warns_if_the_database_can_outgrow_the_continuous_backup(context, warns):
    annotations = Annotations.from_stack(make_stack(context))

    assert bool(annotations.find_info("*", Match.string_like_regexp("may not be restorable"))) is warns


@pytest.mark.parametrize(
    ("given", "needed_gib"),
    [
        ({}, None),
        ({"quota_mib": 3072}, None),
        ({"quota_mib": 3073}, 5),
        ({"quota_mib": 4096}, 5),
        ({"quota_mib": 4096, "instance_type": "m7g.large"}, None),
        ({"quota_mib": 2048, "instance_type": TRIAL["instance_type"]}, None),
        ({"quota_mib": 2049, "instance_type": TRIAL["instance_type"]}, 4),
    ],
)
def test_a_raised_quota_gets_a_warning_if_the_hosts_are_known_to_lack_the_memory(given, needed_gib):
    message = memory_warning(settings(**given))
    if needed_gib is None:
        assert message is None
    else:
        assert f"etcd:instance_type to a type with at least {needed_gib} GiB" in message


def test_an_attached_group_gets_no_warning_because_its_instance_type_is_unknown():
    assert memory_warning(read_settings(ATTACHED | {"etcd:quota_mib": 8192})) is None


def test_synthesis_reports_too_little_memory_without_failing_a_strict_deployment():
    annotations = Annotations.from_stack(make_stack(EIGHT_GIB))

    annotations.has_info("*", Match.string_like_regexp("outgrow the 4 GiB of memory of m7g.medium"))
    annotations.has_no_warning("*", Match.string_like_regexp("memory"))
