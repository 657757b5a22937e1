"""Combinations of settings that are refused."""

from typing import Any

import pytest

from etcd_aws_cdk.settings.etcd_versions import TESTED
from etcd_aws_cdk.settings.model import SettingsError
from etcd_aws_cdk.settings.rules import read_settings
from tests.infra.settings.reading import SECRET, refusal, settings

IMAGE = f"registry.example.com/agent@sha256:{'0' * 64}"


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
        ({"etcd_version": "3.99.0"}, "etcd_version", f"a release of {', '.join(TESTED)}"),
        ({"etcd_version": "2.3.8", **SHA256}, "backup_interval_min", "3.4.27, 3.5.10 or newer"),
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
        ({"backup_interval_min": 0, "backup_retention_days": 35}, "backup_retention_days", "backup_interval_min is 0"),
        ({"backup_bucket": "central", "backup_retention_days": 35}, "backup_retention_days", "etcd:backup_bucket"),
        ({"backup_retention_days": 34}, "backup_retention_days", "from 35 to 3650"),
        ({"backup_retention_days": 3651}, "backup_retention_days", "from 35 to 3650"),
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


@pytest.mark.parametrize("name", ["m7gd.medium", "c6id.large", "r5dn.xlarge", "i4i.large", "im4gn.large", "g5.xlarge"])
def test_types_with_local_disks_are_recognized(name: str) -> None:
    assert read_settings({"etcd:data_volume": "instance-store", "etcd:instance_type": name})


@pytest.mark.parametrize("name", ["m7i.large", "c7g.large", "r6a.large", "t4g.small", "m7i-flex.large"])
def test_types_without_local_disks_are_recognized(name: str) -> None:
    assert f"{name} has none" in refusal(data_volume="instance-store", instance_type=name)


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
