"""The user data of docs/attach.md, added to a host that has its own unit for etcd 2.3.

To boot cloud-configs of your own, put them into a folder as ``*.yaml``, and run as root:

    CLOUD_CONFIGS=FOLDER unshare --mount pytest tests/images/test_attached.py -k converted_cloud_config
"""

import hashlib
import json
import os
import shutil
from pathlib import Path

import pytest

from tests.fakes.fake_host_aws import INSTANCE
from tests.images.cloud import ADDRESS
from tests.images.coreos import PRIVATE_ADDRESS, apply_cloud_config
from tests.images.instance import STARTED, MachineInstance
from tests.images.machine import Machine, eventually
from tests.support import attach_guide, cloud_configs
from tools.etcd import etcd

pytestmark = pytest.mark.debian_root

# Like CoreOS's etcd2.service. Only the endpoint of AWS is for this test.
UNIT_WITHOUT_URLS = f"""[Service]
User=etcd
Type=notify
StateDirectory=%N
Environment=ETCD_DATA_DIR=/var/lib/%N ETCD_NAME=%m
Environment=AWS_ENDPOINT_URL=http://{ADDRESS}
ExecStart=/usr/bin/etcd2
"""
OWN_UNIT = f"""{UNIT_WITHOUT_URLS}\
Environment=ETCD_LISTEN_PEER_URLS=http://10.0.0.4:2380 ETCD_INITIAL_ADVERTISE_PEER_URLS=http://10.0.0.4:2380
Environment=ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:4001 ETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.4:4001
"""
OWN_CLIENT_URL = "http://127.0.0.1:4001"
CONTAINER_HAS_RUN = "opt/bash-container-has-run"
# test_etcd_2.py runs the guide's download with the real AWS CLI, and tests/images/test_container.py its docker run.
STAND_INS = {
    "aws": 'cp /opt/agent.pyz "$4"',
    "docker": f"""[ "$1" = run ] || exit 0
case "$*" in *monsantoco/etcd-aws-cluster*) touch /{CONTAINER_HAS_RUN}; exit 1;; esac
[ "$(id -u)" = 0 ] && HOME=/root exec python3 /opt/agent.pyz""",
}


def converted_cloud_configs() -> dict[str, str]:
    """Return the files in the folder CLOUD_CONFIGS, or else the four usual shapes after the command's edits."""
    folder = os.environ.get("CLOUD_CONFIGS")
    if not folder:
        return {shape: cloud_configs.converted(config) for shape, config in cloud_configs.WITH_CONTAINER.items()}

    configs = {path.name: path.read_text() for path in sorted(Path(folder).glob("*.yaml"))}
    assert configs, f"CLOUD_CONFIGS: got {folder!r}, expected a folder with *.yaml files"
    return configs


CONVERTED = converted_cloud_configs()


def boot(instance: MachineInstance, unit: str, unit_text: str = OWN_UNIT) -> Machine:
    machine = instance.machine
    shutil.copy(etcd("2.3") / "etcd", machine.root / "usr/bin/etcd2")
    (machine.root / "opt/agent.pyz").write_bytes(instance.cloud.objects["assets/agent.pyz"])
    for name, script in STAND_INS.items():
        program = machine.root / "usr/bin" / name
        program.write_text(f"#!/bin/sh\n{script}\n")
        program.chmod(0o755)
    (machine.root / "etc/systemd/system" / unit).write_text(unit_text)
    (machine.root / "etc/cloud/cloud-init.disabled").touch()

    machine.power_on()
    assert machine.run("useradd", "--system", "etcd").returncode == 0
    return machine


def assert_starts_and_keeps_its_data(instance: MachineInstance, unit: str, client_url: str = OWN_CLIENT_URL) -> None:
    machine = instance.machine

    def call(path, *options):
        response = eventually(
            lambda: machine.run("curl", "--silent", "--fail", f"{client_url}/v2/{path}", *options).stdout,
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


@pytest.mark.parametrize("name", CONVERTED)
def test_a_converted_cloud_config_starts_etcd(instance: MachineInstance, name: str) -> None:
    machine = boot(instance, "etcd2.service", UNIT_WITHOUT_URLS)

    errors = apply_cloud_config(machine, CONVERTED[name])

    assert not (machine.root / CONTAINER_HAS_RUN).exists()
    assert machine.unit_is("etcd2.service", "active"), errors + machine.journal("etcd2.service")
    assert_starts_and_keeps_its_data(instance, "etcd2.service", f"http://{PRIVATE_ADDRESS}:2379")


@pytest.mark.parametrize(
    ("edit", "state"), [(cloud_configs.remove_old_drop_in, "failed"), (cloud_configs.start_etcd, "inactive")]
)
def test_the_agent_never_runs_after_a_forgotten_edit(instance: MachineInstance, edit, state: str) -> None:
    machine = boot(instance, "etcd2.service", UNIT_WITHOUT_URLS)

    apply_cloud_config(machine, cloud_configs.converted(cloud_configs.WITH_CONTAINER["drop-ins-stop"], forget=edit))

    assert machine.unit_is("etcd2.service", state), machine.journal("etcd2.service")
    assert not instance.cloud.requests


def test_the_dash_that_the_warning_advises_repairs_the_old_drop_in(instance: MachineInstance) -> None:
    machine = boot(instance, "etcd2.service", UNIT_WITHOUT_URLS)
    config = cloud_configs.WITH_CONTAINER["drop-ins-stop"].replace("EnvironmentFile=", "EnvironmentFile=-")

    errors = apply_cloud_config(machine, cloud_configs.converted(config, forget=cloud_configs.remove_old_drop_in))

    assert machine.unit_is("etcd2.service", "active"), errors + machine.journal("etcd2.service")
