"""The user data of docs/attach.md, added to a host that has its own unit for etcd 2.3."""

import hashlib
import json
import shutil

import pytest
import yaml

from tests.fakes.fake_host_aws import INSTANCE
from tests.images.cloud import ADDRESS
from tests.images.instance import STARTED, MachineInstance
from tests.images.machine import Machine, eventually
from tests.support import attach_guide
from tools.etcd import etcd

pytestmark = pytest.mark.debian_root

# Like CoreOS's etcd2.service with the URLs of a cloud-config. Only the endpoint of AWS is for this test.
OWN_UNIT = f"""[Service]
User=etcd
Type=notify
StateDirectory=%N
Environment=ETCD_DATA_DIR=/var/lib/%N ETCD_NAME=%m
Environment=ETCD_LISTEN_PEER_URLS=http://10.0.0.4:2380 ETCD_INITIAL_ADVERTISE_PEER_URLS=http://10.0.0.4:2380
Environment=ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:4001 ETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.4:4001
Environment=AWS_ENDPOINT_URL=http://{ADDRESS}
ExecStart=/usr/bin/etcd2
"""
CLIENT_URL = "http://127.0.0.1:4001"
# test_etcd_2.py runs the guide's download with the real AWS CLI, and tests/images/test_container.py its docker run.
STAND_INS = {
    "aws": 'cp /opt/agent.pyz "$4"',
    "docker": '[ "$(id -u)" = 0 ] && HOME=/root exec python3 /opt/agent.pyz',
}


def boot(instance: MachineInstance, unit: str) -> Machine:
    machine = instance.machine
    shutil.copy(etcd("2.3") / "etcd", machine.root / "usr/bin/etcd2")
    (machine.root / "opt/agent.pyz").write_bytes(instance.cloud.objects["assets/agent.pyz"])
    for name, script in STAND_INS.items():
        program = machine.root / "usr/bin" / name
        program.write_text(f"#!/bin/sh\n{script}\n")
        program.chmod(0o755)
    (machine.root / "etc/systemd/system" / unit).write_text(OWN_UNIT)
    (machine.root / "etc/cloud/cloud-init.disabled").touch()

    machine.power_on()
    assert machine.run("useradd", "--system", "etcd").returncode == 0
    return machine


def assert_starts_and_keeps_its_data(instance: MachineInstance, unit: str) -> None:
    machine = instance.machine

    def call(path, *options):
        response = eventually(
            lambda: machine.run("curl", "--silent", "--fail", f"{CLIENT_URL}/v2/{path}", *options).stdout,
            "etcd",
            lambda: machine.journal(unit),
        )
        return json.loads(response)

    assert machine.run("systemctl", "start", unit).returncode == 0, machine.journal(unit)
    call("keys/a", "--request", "PUT", "--data", "value=kept")
    assert call("stats/self")["name"] == INSTANCE

    instance.cloud.ssm = [STARTED]
    assert machine.run("systemctl", "restart", unit).returncode == 0, machine.journal(unit)
    assert call("keys/a")["node"]["value"] == "kept"
    assert "the member has run before and has its data" in machine.journal(unit)


def test_the_lines_for_hosts_with_python(instance: MachineInstance) -> None:
    machine = boot(instance, "etcd.service")
    sha256 = hashlib.sha256(instance.cloud.objects["assets/agent.pyz"]).hexdigest()
    lines = attach_guide.PYTHON_HOST_LINES

    assert machine.run("bash", "-c", lines.replace("AGENT-SHA256", "0" * 64)).returncode == 1
    assert machine.run("bash", "-e", "-c", lines.replace("AGENT-SHA256", sha256)).returncode == 0

    assert_starts_and_keeps_its_data(instance, "etcd.service")


def test_the_drop_in_for_etcd2(instance: MachineInstance) -> None:
    machine = boot(instance, "etcd2.service")

    for file in yaml.safe_load(attach_guide.COREOS_FILES)["write_files"]:
        path = machine.root / file["path"].lstrip("/")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(file["content"])
    machine.run("systemctl", "daemon-reload")

    assert_starts_and_keeps_its_data(instance, "etcd2.service")
