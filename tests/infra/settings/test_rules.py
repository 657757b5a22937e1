"""Settings: how they are read, and which are refused."""

import re
from typing import Any

import pytest

from etcd_aws_cdk.settings.etcd_versions import DEFAULT, TESTED
from etcd_aws_cdk.settings.hours import Hours
from etcd_aws_cdk.settings.known_releases import known_sha256, newest
from etcd_aws_cdk.settings.model import Settings, SettingsError
from etcd_aws_cdk.settings.parse import parse_settings
from etcd_aws_cdk.settings.rules import read_settings
from tests.support.templates import ROOT
from tools.settings_table import ARGUMENTS, DOCUMENT, render, render_arguments


def refusal(**given: object) -> str:
    """Return the error message for these settings, which must have exactly one problem."""
    with pytest.raises(SettingsError) as refused:
        read_settings({f"etcd:{key}": value for key, value in given.items()})
    (line,) = str(refused.value).splitlines()
    return line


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


@pytest.mark.parametrize(
    ("name", "clean", "typed"),
    [
        ("size", 5, [" 5 ", "5.0", "'5'"]),
        ("alarm_email", "you@example.com", ["you@example.com ", "'you@example.com'"]),
        ("alarm_email", "sean.o'brien@example.com", ['"sean.o\'brien@example.com"']),
        ("ami_id", "ami-0123456789abcdef0", ["ami-0123456789ABCDEF0 "]),
        ("etcd_version", "3.5.33", ["v3.5.33", "3.5.33\n"]),
        ("zones", "eu-west-1a,eu-west-1b", [["eu-west-1a", "eu-west-1b"], "eu-west-1a, eu-west-1b"]),
        ("client_roles", "My-app:app,patroni", [["My-app:app", "patroni"], "My-app:app , patroni"]),
        ("etcd_flags", "--snapshot-count=5 --max-wals=2", [["--snapshot-count=5", "--max-wals=2"]]),
        ("operating_system", "ubuntu", ["Ubuntu"]),
        ("instance_type", "m7g.large", ["M7g.Large"]),
        ("log_level", "DEBUG", ["debug"]),
        ("dashboard", False, ["False", " false "]),
    ],
)
def test_alternative_spellings_of_a_value_are_normalized(name: str, clean: object, typed: list[object]) -> None:
    wanted = parse_settings({f"etcd:{name}": clean})
    assert getattr(wanted, name) == clean
    for value in typed:
        assert parse_settings({f"etcd:{name}": value}) == wanted


def test_an_unknown_key_is_refused_with_the_closest_setting() -> None:
    assert refusal(az_counts=5) == "etcd:az_counts: no such setting; did you mean etcd:az_count?"
    assert refusal(qqq=5) == "etcd:qqq: no such setting; docs/settings.md lists all settings"


def test_renamed_settings_still_work_and_removed_settings_are_explained() -> None:
    assert read_settings({"etcd:etcd_server_port": 2390}).etcd_peer_port == 2390
    assert refusal(etcd_server_port=2390, etcd_peer_port=2391).startswith("etcd:etcd_server_port: no such setting")
    assert refusal(rollout="automatic").startswith("etcd:rollout: this setting is gone, because each deployment")


def test_all_problems_are_reported_at_once() -> None:
    with pytest.raises(SettingsError) as refused:
        read_settings({"etcd:size": 4, "etcd:az_counts": 5, "etcd:log_level": "x"})
    assert len(str(refused.value).splitlines()) == 3


@pytest.mark.parametrize("five", [5, "5", 5.0])
def test_a_number_may_come_from_the_command_line_or_from_json(five: object) -> None:
    settings = read_settings({"etcd:size": five, "etcd:log_retention_days": five, "etcd:az_count": five})
    assert (settings.size, settings.log_retention_days, settings.az_count) == (5, 5, 5)


@pytest.mark.parametrize(("given", "meant"), [(True, True), ("true", True), (False, False), ("false", False)])
def test_a_boolean_may_come_from_the_command_line_or_from_json(given: object, *, meant: bool) -> None:
    assert read_settings({"etcd:dashboard": given}).dashboard is meant


IMAGE = f"registry.example.com/agent@sha256:{'0' * 64}"
SECRET = "arn:aws:secretsmanager:eu-west-1:111122223333:secret:etcd"


@pytest.mark.parametrize(
    ("key", "value", "expected"),
    [
        *(("size", value, "one of 1, 3, 5, 7, 9") for value in ("4", 0, 11, "-3", "three", 3.5, True, [3], "٣")),
        *(("az_count", value, "a whole number from 1 to 6") for value in (0, "7", 2.5, True, "two", [2])),
        *(
            ("cluster_name", value, "starting with a letter")
            for value in ("", "my cluster", "a/b", "9lives", "under_score", "ends-", "et\ncd", "x" * 64, 7)
        ),
        ("etcd_client_port", 80, "from 1024 to 65535"),
        ("etcd_peer_scheme", "tls", "one of http, https"),
        ("dashboard", "perhaps", "true or false"),
        ("alarm_email", "two words@example.com", "e-mail addresses"),
        *(("vpc_cidr", value, "/16 to /24") for value in ("10.0.0.1/16", "10.0.0.0", "10.0.0.0/8", "fd00::/16", 7)),
        ("subnet_ids", "subnet-12345678;subnet-12345679", "subnet ids"),
        ("create_vpc_endpoints", "ssm,kms", "some of ssm, autoscaling"),
        *(
            ("working_hours", value, "such as ")
            for value in ("7:60-8", "work 7-19", "7-19 Europe/Berlinn", "mon-fri", 7)
        ),
        ("dns_zone_name", "internal", "at least two labels"),
        ("instance_type", "u-6tb1.metal", "instance type"),
        ("agent_image", "registry.example.com/etcd-aws-agent:1", "with its digest"),
        *(
            ("etcd_version", value, "one of 2.3, 3.4, 3.5, 3.6, 3.7, or a")
            for value in ("3.8", "3", "newest", 3.1, True)
        ),
        ("etcd_flags", "heartbeat-interval 200", "such as --heartbeat-interval=200"),
        ("etcd_flags", "--log-level=$(reboot)", "flags with values"),
        ("etcd_url", "http://example.com/etcd.tar.gz", "https:// or s3://"),
        ("etcd_url", "https://example.com/'; reboot; '", "https:// or s3://"),
        ("etcd_url", "https://example.com/{oops}", "https:// or s3://"),
        ("controller_tls_source", "ssm:/tls/{instance_id}", "ssm:/name of a SecureString"),
        ("host_tls_source", "ssm:/tls/{hostname}", "{instance_id} and {private_ip}"),
        ("host_tls_source", "ssm:/{private_ip}", "not at its start"),
        ("host_tls_source", f"{SECRET.removesuffix('etcd')}{{instance_id}}", "not at its start"),
    ],
)
def test_a_wrong_value_is_refused_with_key_value_and_what_was_expected(key: str, value: object, expected: str) -> None:
    line = refusal(**{key: value})
    assert line.startswith(
        f"etcd:{key}: got {repr(value) if value else 'nothing' if value == '' else value}, expected "
    )
    assert expected in line


FLATCAR = {"operating_system": "flatcar", "ami_id": "ami-01234567", "agent_image": IMAGE}
NO_INTERNET = {"egress": "endpoints", "etcd_url": "s3://archives/etcd.tar.gz"}
GIVEN_VPC = {"vpc_id": "vpc-01234567"}
SHA256 = {"etcd_sha256": "a" * 64}
OLD = SHA256 | {"backup_interval_min": 0}
OWN = {"pki": "own", "controller_tls_source": "ssm:/tls/controller"}


@pytest.mark.parametrize(
    ("given", "key", "named"),
    [
        ({"terminate_hook_timeout_s": 239, "replacement_wait_s": 9}, "terminate_hook_timeout_s", "at least 240"),
        ({"join_timeout_s": 1800}, "join_timeout_s", "launch_hook_timeout_s, which is 1800"),
        ({"gather_window_s": 1200}, "gather_window_s", "formation_timeout_s (600)"),
        ({"replacement_wait_s": "3600"}, "replacement_wait_s", "terminate_hook_timeout_s, which is 3600"),
        ({"etcd_client_port": 2380}, "etcd_client_port", "etcd:etcd_peer_port"),
        ({"nat_gateways": 4}, "nat_gateways", "3 zones"),
        ({"zones": "eu-west-1a", "az_count": 3}, "az_count", "etcd:zones"),
        ({"zones": "eu-west-1a,eu-west-1a"}, "zones", "without duplicates"),
        ({"egress": "endpoints", "etcd_url": "https://example.com/etcd.tar.gz"}, "etcd_url", "egress=endpoints"),
        ({"etcd_version": "3.8.0"}, "etcd_version", "a release of 2.3, 3.4, 3.5, 3.6, 3.7"),
        ({"etcd_version": "3.4.40"}, "etcd_sha256", "releases/download/v3.4.40/SHA256SUMS"),
        ({"etcd_version": "3.4"}, "etcd_sha256", "etcd-v3.4.45-linux-arm64.tar.gz"),
        ({"etcd_version": "3.5.2", **SHA256}, "etcd_version", "3.5.3 or newer"),
        ({**GIVEN_VPC, "az_count": 2}, "az_count", "vpc-01234567"),
        ({"subnet_ids": "subnet-01234567"}, "subnet_ids", "etcd:vpc_id"),
        ({**GIVEN_VPC, "create_vpc_endpoints": "ssm"}, "create_vpc_endpoints", "egress=endpoints"),
        (
            {**GIVEN_VPC, **NO_INTERNET, "dns_zone_name": "", "create_vpc_endpoints": "ssm,route53"},
            "create_vpc_endpoints",
            "ssm, autoscaling, ec2, lambda, s3",
        ),
        ({"etcd_version": "3.4.26", **SHA256}, "backup_interval_min", "3.4.27, 3.5.10 or newer"),
        ({"backup_interval_min": 0, "backup_operator_role": "ops"}, "backup_operator_role", "backup_interval_min"),
        ({"backup_interval_min": 0, "working_hours": "7-19"}, "working_hours", "backup_interval_min is 0"),
        ({"backup_interval_min": 0, "restore_lost_cluster": True}, "restore_lost_cluster", "backup_interval_min is 0"),
        (
            {"data_volume_on_termination": "keep", "restore_lost_cluster": True},
            "restore_lost_cluster",
            "a kept volume has newer data",
        ),
        ({"tls_transition": True, "etcd_version": "3.4.24", **OLD}, "tls_transition", "3.4.25, 3.5.8 or newer"),
        ({"tls_transition": True, "etcd_version": "3.5.7", **OLD}, "tls_transition", "3.4.25, 3.5.8 or newer"),
        ({"pki": "own"}, "controller_tls_source", "Secrets Manager"),
        ({**OWN, "client_roles": "orders"}, "client_roles", "pki=own"),
        ({"host_tls_source": "ssm:/tls/hosts"}, "host_tls_source", "pki=automatic"),
        ({**OWN, "host_tls_source": "ssm:/tls/{private_ip}"}, "controller_tls_source", "host_tls_source=ssm:/tls/"),
        (
            {**OWN, "host_tls_source": f"{SECRET}-{{instance_id}}", "etcd_user_secret_arn": f"{SECRET}-root-AbCdEf"},
            "etcd_user_secret_arn",
            "The hosts can read",
        ),
        ({"ca_trusted": "2,3"}, "ca_trusted", "ca_signing"),
        ({"dns_zone_id": "Z0123456789ABC"}, "dns_zone_id", "dns_zone_name"),
        ({"dns_zone_name": ".".join("x" * 60 for _ in range(4))}, "dns_zone_name", "cannot be a DNS name"),
        ({**FLATCAR, "ami_id": ""}, "ami_id", "operating_system=flatcar"),
        ({**FLATCAR, "agent_image": ""}, "agent_image", "operating_system=flatcar"),
        ({**FLATCAR, **NO_INTERNET}, "agent_image", "egress=endpoints"),
        ({"agent_image": IMAGE}, "agent_image", "operating_system=amazon-linux-2023"),
        ({**FLATCAR, "member_logs": True}, "member_logs", "operating_system=flatcar"),
        ({**NO_INTERNET, "operating_system": "ubuntu", "member_logs": True}, "member_logs", "egress=endpoints"),
        ({**NO_INTERNET, "operating_system": "ubuntu-26.04", "member_logs": True}, "member_logs", "egress=endpoints"),
        (
            {"etcd_flags": "--log-level=warn --quota-backend-bytes=1"},
            "etcd_flags",
            "etcd:quota_mib in place of --quota",
        ),
        ({"data_volume_gib": 20}, "data_volume_gib", "data_volume is root"),
        ({"data_volume": "ebs", "instance_type": "t2.medium"}, "data_volume", "such as m7g.medium"),
        ({"data_volume": "instance-store"}, "data_volume", "m7g.medium has none"),
        (
            {"data_volume": "instance-store", "instance_type": "i4i.large", "data_volume_on_termination": "keep"},
            "data_volume_on_termination",
            "instance-store",
        ),
        ({"data_volume": "ebs", "data_volume_gib": 3}, "data_volume_gib", "at least 5"),
        ({"volume_gib": 12, "quota_mib": 4096}, "volume_gib", "at least 13"),
        ({"data_volume": "ebs", "data_volume_gib": 10, "data_volume_iops": 6000}, "data_volume_iops", "at most 5000"),
        ({"data_volume": "ebs", "data_volume_mib_s": 1000}, "data_volume_mib_s", "at most 750"),
    ],
)
def test_settings_that_contradict_each_other_are_refused(given: dict[str, Any], key: str, named: str) -> None:
    line = refusal(**given)
    assert line.startswith(f"etcd:{key}: got ")
    assert named in line


@pytest.mark.parametrize(
    ("text", "begin", "end", "zone"),
    [
        ("Mon-Fri 7:00-19:00 Europe/Berlin", "0 7 * * 1,2,3,4,5", "0 19 * * 1,2,3,4,5", "Europe/Berlin"),
        ("monday - friday  07:30 - 19 europe/berlin", "30 7 * * 1,2,3,4,5", "0 19 * * 1,2,3,4,5", "Europe/Berlin"),
        ("sat-mon 0-23:59 utc", "0 0 * * 6,0,1", "59 23 * * 6,0,1", "Etc/UTC"),
        ("Tue 8-18", "0 8 * * 2", "0 18 * * 2", "Etc/UTC"),
        ("8-18", "0 8 * * *", "0 18 * * *", "Etc/UTC"),
    ],
)
def test_working_hours_may_be_typed_in_many_ways(text: str, begin: str, end: str, zone: str) -> None:
    assert read_settings({"etcd:working_hours": text}).working_hours == text
    hours = Hours.parse(text)
    assert (hours.start_cron, hours.stop_cron, hours.time_zone) == (begin, end, zone)


@pytest.mark.parametrize("name", ["m7gd.medium", "c6id.large", "r5dn.xlarge", "i4i.large", "im4gn.large", "g5.xlarge"])
def test_types_with_local_disks_are_recognized(name: str) -> None:
    assert read_settings({"etcd:data_volume": "instance-store", "etcd:instance_type": name})


@pytest.mark.parametrize("name", ["m7i.large", "c7g.large", "r6a.large", "t4g.small", "m7i-flex.large"])
def test_types_without_local_disks_are_recognized(name: str) -> None:
    assert f"{name} has none" in refusal(data_volume="instance-store", instance_type=name)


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
    assert read_settings({"etcd:etcd_version": version, "etcd:etcd_flags": flags})


def test_a_certificate_is_renewed_at_least_twice_before_it_expires() -> None:
    timer = (ROOT / "infra/etcd_aws_cdk/user_data/files/etcd-certificates.timer").read_text(encoding="utf-8")
    assert "OnCalendar=hourly\nRandomizedDelaySec=30min\n" in timer  # at most 1.5 hours between two runs
    read_settings({"etcd:certificate_hours": 8})
    assert "from 8 to" in refusal(certificate_hours=7)


def test_documentation_and_arguments_are_up_to_date() -> None:
    assert DOCUMENT.read_text(encoding="utf-8") == render(), "run: python -m tools.settings_table"
    assert ARGUMENTS.read_text(encoding="utf-8") == render_arguments(), "run: python -m tools.settings_table"
