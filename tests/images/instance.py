"""A machine that simulates an EC2 instance, and the checks of its etcd."""

import hashlib
import io
import json
import shutil
import tarfile
from dataclasses import dataclass
from pathlib import Path

from etcd_aws_cdk.settings.model import Settings
from etcd_aws_cdk.settings.rules import read_settings
from etcd_aws_cdk.user_data import DeployTimeValues, render_user_data
from tests.fakes.fake_host_aws import INSTANCE, parameter
from tests.images.cloud import ADDRESS, Cloud
from tests.images.machine import Machine, eventually, seed_cloud_init
from tests.support.agent_records import a_record, an_entry
from tests.support.templates import HTTP
from tools.debian import NATIVE
from tools.etcd import etcd

ALONE = parameter(a_record(an_entry(), state="new"))
STARTED = parameter(a_record(an_entry(started=True)))
TLS = {"etcd_client_scheme": "https", "etcd_peer_scheme": "http"}
ARCHIVE_KEY = "archives/etcd.tar.gz"
AGENT_KEY = "assets/agent.pyz"
# The machine's network has no DNS, so its unit gets the services' address.
_ENDPOINT = f"[Service]\nEnvironment=AWS_ENDPOINT_URL=http://{ADDRESS}\n"


@dataclass
class MachineInstance:
    """A machine and the fake AWS that it calls.

    Attributes:
        sha256: The checksum of etcd's archive in the fake S3.
    """

    machine: Machine
    cloud: Cloud
    sha256: str

    def use_etcd(self, version: str) -> None:
        """Put another version of etcd into the machine's S3."""
        archive = etcd_archive(version)
        self.cloud.objects[ARCHIVE_KEY] = archive
        self.sha256 = hashlib.sha256(archive).hexdigest()

    def settings(self, **overrides: str) -> Settings:
        """Return the settings of a cluster whose etcd comes from the machine's S3. By default it has no TLS."""
        values = {"etcd_version": "3.5", "etcd_url": f"s3://{ARCHIVE_KEY}", "etcd_sha256": self.sha256, **overrides}
        return read_settings(HTTP | {f"etcd:{key}": value for key, value in values.items()})

    def set_user_data(self, **overrides: str) -> str:
        """Give the machine the user data for these settings, and return that user data."""
        agent_sha256 = hashlib.sha256(self.cloud.objects[AGENT_KEY]).hexdigest()
        deploy_time_values = DeployTimeValues(
            region="us-east-1", url_suffix="amazonaws.com", agent_url=f"s3://{AGENT_KEY}", agent_sha256=agent_sha256
        )
        user_data = render_user_data(self.settings(**overrides), architecture="amd64", unknown=deploy_time_values)

        seed_cloud_init(self.machine.root, user_data, "i-0a1b2c3d")
        self.set_aws_endpoint()
        return user_data

    def set_aws_endpoint(self) -> None:
        """Make etcd's unit call the fake AWS."""
        drop_in = self.machine.root / "etc/systemd/system/etcd.service.d"
        drop_in.mkdir(parents=True)
        (drop_in / "endpoint.conf").write_text(_ENDPOINT)


def etcd_serves(machine: Machine, etcdctl: str = "etcdctl") -> None:
    """Wait until etcd reports to systemd that it is ready, and check a linearizable read."""
    eventually(lambda: machine.unit_is("etcd.service", "active"), "etcd", lambda: machine.journal("etcd.service"))
    health = machine.run(etcdctl, "endpoint", "health")
    assert health.returncode == 0, health.stderr


def member_id(machine: Machine) -> int:
    """Return the id of the only member."""
    (member,) = json.loads(machine.run("etcdctl", "member", "list", "--write-out=json").stdout)["members"]
    assert member["name"] == INSTANCE
    return int(member["ID"])


def add_cloudwatch_agent(root: Path) -> None:
    """Put the stand-in for the CloudWatch agent into a root directory."""
    program = root / "opt/aws/amazon-cloudwatch-agent/bin/amazon-cloudwatch-agent-ctl"
    program.parent.mkdir(parents=True)
    shutil.copy(Path(__file__).with_name("cloudwatch_agent_ctl.py"), program)

    # As in AWS's package, the unit starts the launcher as root.
    unit = root / "etc/systemd/system/amazon-cloudwatch-agent.service"
    unit.parent.mkdir(parents=True, exist_ok=True)
    unit.write_text("[Service]\nType=exec\nExecStart=/bin/sleep infinity\n")


def etcd_archive(version: str, architecture: str = NATIVE) -> bytes:
    """Return etcd in an archive that has one folder, like upstream's."""
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w:gz", compresslevel=1) as tar:
        for name in ("etcd", "etcdctl", "etcdutl"):
            tar.add(
                etcd(version, architecture=architecture) / name, arcname=f"etcd-v{version}-linux-{architecture}/{name}"
            )
    return archive.getvalue()
