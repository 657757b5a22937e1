"""A production host in an arm64 virtual machine, with a fake AWS at the services' real names."""

import hashlib
import json
import shutil
import ssl
import subprocess
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from bootstrap_agent.build import build
from etcd_aws_cdk.settings.recommended import ETCD_VERSION
from etcd_aws_cdk.settings.rules import read_settings
from etcd_aws_cdk.user_data import DeployTimeValues, render_user_data
from etcd_aws_cluster.api.names import agent_key, archive_key
from lab.settings import PRODUCTION
from tests.fakes.fake_host_aws import ADDRESS, INSTANCE, SECRET_KEY, SESSION_TOKEN, TOKEN, parameter
from tests.images import cloud as aws
from tests.images.guest_image import make_disk, make_root, write_files
from tests.images.instance import AGENT_KEY, ARCHIVE_KEY, add_cloudwatch_agent, etcd_archive
from tests.images.machine import seed_cloud_init
from tests.images.virtual_machine import CLIENT_PORT, VirtualMachine, virtual_machine
from tests.support.agent_authority import key_pem, new_key
from tests.support.agent_records import a_record, an_entry
from tests.support.disk_files import GIB, new_disk
from tools.etcd import etcd

COPIES = "copies"
"""The stack's bucket of archives."""
_REGION = "us-east-1"
_SERVER_NAMES = [aws.MIRROR, *(f"{service}.{_REGION}.amazonaws.com" for service in ("s3", "ssm", "lambda"))]
_CA_BUNDLE = "etc/ssl/certs/ca-certificates.crt"


@dataclass
class Arm64Host:
    """A virtual machine and the fake AWS that it calls. ``folder`` has a client's certificate."""

    machine: VirtualMachine
    cloud: aws.Cloud
    folder: Path

    def publish_record(self, *, started):
        """List the host as the only member, as the controller would before or after the member's first start."""
        entry = an_entry(started=started, peer_urls=[f"https://{ADDRESS}:2380"])
        entry["client_urls"] = [f"https://{ADDRESS}:{CLIENT_PORT}"]
        state = "existing" if started else "new"
        self.cloud.ssm = [parameter(a_record(entry, state=state))]

    def wait_for_etcd(self):
        self.machine.wait_for(lambda: self.machine.unit_property("etcd", "ActiveState") == "active", "etcd")

    def etcdctl(self, *arguments):
        """Run etcdctl outside the machine, and return its output."""
        endpoint = [f"--endpoints=https://127.0.0.1:{CLIENT_PORT}", "--dial-timeout=5m", "--command-timeout=5m"]
        tls = ["--cacert=ca.crt", "--cert=client.crt", "--key=client.key"]
        command = [etcd(ETCD_VERSION) / "etcdctl", *endpoint, *tls, *arguments]
        return subprocess.check_output(command, cwd=self.folder, env={}, text=True).strip()

    def member_id(self):
        (member,) = json.loads(self.etcdctl("member", "list", "--write-out=json"))["members"]
        return member["ID"]

    def secrets(self):
        """Return the host's AWS credentials, and the lines of its private key."""
        key_lines = self.machine.shell("cat /etc/etcd/pki/host.key").splitlines()
        return [SECRET_KEY, SESSION_TOKEN, TOKEN, *key_lines]


@contextmanager
def arm64_host(folder, **overrides):
    """Yield a host that is off. It has the settings of ``init --production``, and there is no record yet."""
    # Nothing can be downloaded in the machine's network.
    etcd(ETCD_VERSION)
    archive = etcd_archive(ETCD_VERSION, architecture="arm64")
    agent = build(folder / "agent.pyz").read_bytes()
    copies = {
        f"{COPIES}/{archive_key(hashlib.sha256(archive).hexdigest())}": archive,
        f"{COPIES}/{agent_key(hashlib.sha256(agent).hexdigest())}": agent,
    }
    cloud = aws.Cloud(objects={ARCHIVE_KEY: archive, AGENT_KEY: agent, **copies})

    # The tests' etcd may be built from source, so its archive does not have the official checksum.
    overrides["etcd_sha256"] = hashlib.sha256(archive).hexdigest()
    settings = read_settings(PRODUCTION | {f"etcd:{name}": value for name, value in overrides.items()})
    server_tls = _make_server_certificate(folder)
    _make_client_certificate(folder, cloud.signer.ca)

    # pytest keeps the folder after a failure or an interruption, and the disks are large.
    with TemporaryDirectory(dir=folder) as disk_folder:
        disks = [_make_root_disk(Path(disk_folder), _user_data(settings, agent), folder / "server.crt")]
        if settings.data_volume == "ebs":
            disks.append(new_disk(Path(disk_folder, "data.image"), settings.data_volume_gib * GIB))

        with virtual_machine(folder, disks) as machine:
            subprocess.run(["ip", "address", "add", f"{aws.ADDRESS}/32", "dev", "lo"], check=True)
            with closing(aws.CloudServer(cloud)), closing(aws.CloudServer(cloud, tls=server_tls)):
                yield Arm64Host(machine, cloud, folder)


def _user_data(settings, agent):
    values = DeployTimeValues(
        region=_REGION,
        url_suffix="amazonaws.com",
        agent_url=f"s3://{AGENT_KEY}",
        agent_sha256=hashlib.sha256(agent).hexdigest(),
        backup_bucket="backups",
        copies_url=f"s3://{COPIES}" if settings.copies_etcd else "",
    )
    return render_user_data(settings, architecture="arm64", unknown=values)


def _make_root_disk(folder, user_data, server_certificate):
    root = folder / "root"
    make_root(root)
    seed_cloud_init(root, user_data, INSTANCE)
    add_cloudwatch_agent(root)
    environment = f"AWS_CA_BUNDLE=/{_CA_BUNDLE} AWS_METADATA_SERVICE_TIMEOUT=60"
    files = {
        "etc/hosts": f"127.0.0.1 localhost\n{aws.ADDRESS} {' '.join(_SERVER_NAMES)}\n",
        _CA_BUNDLE: server_certificate.read_text(),
        "etc/systemd/system.conf.d/aws.conf": f"[Manager]\nDefaultEnvironment={environment}\n",
        "etc/sysusers.d/cwagent.conf": "u cwagent\n",
    }
    write_files(root, files)

    disk = folder / "root.image"
    make_disk(root, disk)
    shutil.rmtree(root)
    return disk


def _make_server_certificate(folder):
    """Write a self-signed certificate for the fake AWS, and return a server's context with it."""
    names = ",".join(f"DNS:{name}" for name in _SERVER_NAMES)
    key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "server.key"]
    certificate = ["-subj", "/CN=aws", "-addext", f"subjectAltName={names}", "-out", "server.crt"]
    subprocess.run(["openssl", "req", "-x509", *key, *certificate], cwd=folder, check=True)

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "server.crt", folder / "server.key")
    return context


def _make_client_certificate(folder, ca):
    key = new_key()
    certificate = ca.issue(key.public_key(), "root", addresses=[])
    write_files(folder, {"ca.crt": ca.pem, "client.crt": certificate, "client.key": key_pem(key)})
