"""The size of etcd's log, the values of its flags, and the port for metrics."""

import re
import shutil
import subprocess

import pytest
from aws_cdk.assertions import Annotations, Match

from etcd_aws_cdk.settings.model import SettingsError
from etcd_aws_cdk.settings.rules import read_settings
from etcd_aws_cdk.settings.sizing import log_warning, retention_warning, usable_mib, volume_warning
from etcd_aws_cdk.user_data.host_files import agent_environment
from etcd_aws_cluster.api.handlers import Handler
from etcd_aws_cluster.runtime.settings import FunctionSettings
from tests.support.templates import HTTPS, ROOT, function, make_stack, of_type, synthesize, text


def settings(**values):
    return read_settings({f"etcd:{key}": value for key, value in values.items()})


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


@pytest.mark.parametrize(
    ("flags", "said"),
    [
        ("--election-timeout=5s", "--election-timeout to be milliseconds without a unit, such as 1000, not 5s"),
        ("--max-request-bytes=10MB", "--max-request-bytes to be a whole number without a unit, not 10MB"),
        (
            "--heartbeat-interval=500",
            "5 times the --heartbeat-interval and 50000 ms. The timeout is 1000 ms, and the interval is 500 ms",
        ),
        ("--experimental-warning-unary-request-duration=1s", "expected nothing, because etcd 3.5 has no flag"),
    ],
)
def test_the_error_for_an_invalid_flag_names_the_flag_and_the_expected_value(flags, said):
    with pytest.raises(SettingsError, match=re.escape(said)):
        settings(etcd_flags=flags)


@pytest.mark.parametrize(
    "given",
    [
        {"metrics_port": 80},
        {"metrics_port": 2379},
        {"metrics_port": 2380},
        {"metrics_port": 2381, "etcd_flags": "--listen-metrics-urls=http://127.0.0.1:2381"},
    ],
)
def test_a_metrics_port_that_etcd_cannot_open_is_refused(given):
    with pytest.raises(SettingsError, match="etcd:metrics_port: got"):
        settings(**given)


def test_only_the_metrics_security_group_reaches_the_metrics_port_and_it_reaches_no_other_port():
    template = synthesize({"etcd:metrics_port": 2381})
    group = template["Outputs"]["MetricsSecurityGroupId"]["Value"]
    rules = [each["Properties"] for each in of_type(template, "AWS::EC2::SecurityGroupIngress").values()]
    assert [each["SourceSecurityGroupId"] for each in rules if each["FromPort"] == 2381] == [group]
    assert [each["FromPort"] for each in rules if each["SourceSecurityGroupId"] == group] == [2381]
    assert "MetricsSecurityGroupId" not in synthesize()["Outputs"]


def test_the_status_function_knows_the_endpoint_and_plans_with_the_policy_of_the_controller():
    template = synthesize(HTTPS | {"etcd:dns_zone_name": "etcd.internal"})

    def read(handler):
        variables = function(template, handler)["Environment"]["Variables"]
        return FunctionSettings.from_environment({name: text(value) for name, value in variables.items()})

    assert read(Handler.STATUS).endpoint == "https://etcd.etcd.internal:2379"
    assert read(Handler.STATUS).policy == read(Handler.CONTROLLER).policy
