"""All kinds of hosts: each operating system and data volume, with and without certificates."""

import base64
import gzip
import itertools
import json
from typing import Any
from urllib.parse import unquote

import yaml

from etcd_aws_cdk.settings.model import Settings
from etcd_aws_cdk.settings.rules import read_settings
from etcd_aws_cdk.user_data import DeployTimeValues, HostFile
from lab.hosts.user_data import written_files

SYSTEMS: dict[str, dict[str, str]] = {
    "amazon-linux-2023": {},
    "ubuntu": {"etcd:operating_system": "ubuntu"},
    "flatcar": {
        "etcd:operating_system": "flatcar",
        "etcd:ami_id": "ami-01234567",
        "etcd:agent_image": f"s3://assets/agent-image.tar@sha256:{'2' * 64}",
    },
}
VOLUMES: dict[str, dict[str, str]] = {
    "root": {},
    "ebs": {"etcd:data_volume": "ebs"},
    "instance-store": {"etcd:data_volume": "instance-store", "etcd:instance_type": "m7gd.medium"},
}
SCHEMES: dict[str, dict[str, str]] = {
    "http": {"etcd:etcd_client_scheme": "http", "etcd:etcd_peer_scheme": "http", "etcd:auth": "manual"},
    "https": {},
}
KINDS = list(itertools.product(SYSTEMS, VOLUMES, SCHEMES))
KILOBYTE_OF_FLAGS = (
    "--heartbeat-interval=200 --election-timeout=2000 --max-request-bytes=10485760 --max-txn-ops=1024 --max-wals=5 "
    "--max-snapshots=5 --max-concurrent-streams=1000 --grpc-keepalive-min-time=5s --grpc-keepalive-interval=2h "
    "--grpc-keepalive-timeout=20s --backend-batch-interval=100ms --backend-batch-limit=10000 --bcrypt-cost=10 "
    "--auth-token-ttl=300 --log-level=info --metrics=extensive --pre-vote=true --strict-reconfig-check=true "
    "--host-whitelist="
).ljust(1024, "a")
DEPLOY_TIME_VALUES = DeployTimeValues(
    region="ap-southeast-1",
    url_suffix="amazonaws.com.cn",
    agent_url=f"s3://cdk-hnb659fds-assets-111122223333-ap-southeast-1/{'0' * 64}.pyz",
    agent_sha256="1" * 64,
)


def settings_of(system: str, volume: str, scheme: str) -> Settings:
    """Return the settings for one kind of host."""
    return read_settings(SYSTEMS[system] | VOLUMES[volume] | SCHEMES[scheme])


def read_files(user_data: str) -> dict[str, HostFile]:
    """Return the files that cloud-init or Ignition would write for this user data, by path."""
    if user_data.startswith("#cloud-config\n"):
        return _read_cloud_config(user_data)
    return _read_ignition(json.loads(user_data))


def _read_cloud_config(user_data: str) -> dict[str, HostFile]:
    config = yaml.safe_load(user_data)
    contents = written_files(user_data)
    started_units = next(command[4:] for command in config["runcmd"] if command[1] == "enable")
    return {
        file["path"]: HostFile(
            path=file["path"],
            text=contents[file["path"]],
            is_program=file["permissions"] == "0755",
            is_started=file["path"].rpartition("/")[2] in started_units,
        )
        for file in config["write_files"]
    }


def _read_ignition(config: dict[str, Any]) -> dict[str, HostFile]:
    files = [
        HostFile(path=file["path"], text=_text(file["contents"]), is_program=file["mode"] == 0o755)
        for file in config["storage"]["files"]
    ]
    units = [
        HostFile(
            path=f"/etc/systemd/system/{unit['name']}", text=unit["contents"], is_started=unit.get("enabled", False)
        )
        for unit in config["systemd"]["units"]
        if not unit.get("mask")
    ]
    return {file.path: file for file in (*files, *units)}


def _text(contents: dict[str, str]) -> str:
    """Decode a file that Ignition gets as a data URL."""
    media_type, _, encoded = contents["source"].partition(",")
    data = base64.b64decode(encoded) if media_type.endswith(";base64") else unquote(encoded).encode()
    if contents.get("compression") == "gzip":
        data = gzip.decompress(data)
    return data.decode()
