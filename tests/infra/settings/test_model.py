"""The values that each setting accepts, and the files that are generated from the declarations.

Also tests infra/etcd_aws_cdk/arguments_generated.py.
"""

import pytest

from etcd_aws_cdk.settings.etcd_versions import TESTED
from etcd_aws_cdk.settings.rules import read_settings
from lab.paths import ROOT
from tests.infra.settings.reading import SECRET, refusal
from tools.settings_table import ARGUMENTS, DOCUMENT, render, render_arguments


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
        *(("etcd_version", value, f"one of {', '.join(TESTED)}, or a") for value in ("3.99", "3", "newest", 3.1, True)),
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


def test_a_certificate_is_renewed_at_least_twice_before_it_expires() -> None:
    timer = (ROOT / "infra/etcd_aws_cdk/user_data/files/etcd-certificates.timer").read_text(encoding="utf-8")
    assert "OnCalendar=hourly\nRandomizedDelaySec=30min\n" in timer  # at most 1.5 hours between two runs
    read_settings({"etcd:certificate_hours": 8})
    assert "from 8 to" in refusal(certificate_hours=7)


def test_documentation_and_arguments_are_up_to_date() -> None:
    assert DOCUMENT.read_text(encoding="utf-8") == render(), "run: python -m tools.settings_table"
    assert ARGUMENTS.read_text(encoding="utf-8") == render_arguments(), "run: python -m tools.settings_table"
