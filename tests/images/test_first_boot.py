"""Boots a plain Debian with the real user data, real cloud-init and real systemd."""

import threading
from pathlib import Path

import pytest

from tests.fakes.fake_host_aws import INSTANCE, Scripted
from tests.images.instance import STARTED, TLS, MachineInstance, etcd_serves, member_id
from tests.images.machine import WAIT_S, eventually
from tests.support.agent_authority import key_pem, new_key

pytestmark = pytest.mark.debian_root

_SETUP = "/usr/local/lib/etcd-aws-cluster/setup"
_PEERS = "etc/sysconfig/etcd-peers"
_SNAP = "var/lib/etcd/data/member/snap"


def written(root: Path) -> dict[str, bytes]:
    """What the user data has put on the disk, by path."""
    folders = ("etc/etcd-aws-cluster", "etc/sysconfig", "etc/systemd/system", "usr/local")
    paths = (path for folder in folders for path in (root / folder).rglob("*") if "__pycache__" not in path.parts)
    return {str(path.relative_to(root)): path.read_bytes() for path in paths if path.is_file()}


def test_a_first_boot_ends_with_etcd_up_and_the_file_written(instance: MachineInstance) -> None:
    machine = instance.machine
    instance.set_user_data()

    machine.power_on()

    etcd_serves(machine)
    assert (machine.root / _PEERS).read_text().splitlines()[:3] == [
        "ETCD_INITIAL_CLUSTER_STATE=new",
        f"ETCD_NAME={INSTANCE}",
        f'ETCD_INITIAL_CLUSTER="{INSTANCE}=http://10.0.0.4:2380"',
    ]
    done = machine.run("cloud-init", "status", "--wait", "--long")
    assert "status: done" in done.stdout, done.stdout + machine.run("cat", "/var/log/cloud-init.log").stdout[-2000:]
    assert machine.systemctl("is-enabled", "etcd.service").strip() == "enabled"
    process = machine.systemctl("show", "--property=MainPID", "--value", "etcd.service").strip()
    assert machine.run("stat", "--format=%U", f"/proc/{process}").stdout == "etcd\n"
    assert machine.run("stat", "--format=%U %a", "/var/lib/etcd").stdout.strip() == "etcd 700"
    assert machine.run("etcdutl", "version").returncode == 0


def test_a_second_run_of_the_script_changes_nothing_and_makes_no_request(instance: MachineInstance) -> None:
    machine = instance.machine
    instance.set_user_data()
    machine.power_on()
    etcd_serves(machine)
    before, asked = written(machine.root), len(instance.cloud.requests)

    again = machine.run(_SETUP)

    assert again.returncode == 0, again.stderr
    assert written(machine.root) == before
    assert len(instance.cloud.requests) == asked
    # The same holds for all of the user data.
    for module in ("write-files", "runcmd", "scripts-user"):
        done = machine.run("cloud-init", "single", "--name", module, "--frequency", "always")
        assert done.returncode == 0, done.stderr
    assert written(machine.root) == before
    etcd_serves(machine)


def test_a_reboot_keeps_data_and_membership_and_fetches_nothing(instance: MachineInstance) -> None:
    machine = instance.machine
    instance.set_user_data()
    machine.power_on()
    etcd_serves(machine)
    assert machine.run("etcdctl", "put", "precious", "value").returncode == 0
    before = member_id(machine)
    instance.cloud.ssm = [STARTED]
    instance.cloud.requests.clear()

    machine.cut_power()
    machine.power_on()

    etcd_serves(machine)
    assert member_id(machine) == before
    assert machine.run("etcdctl", "get", "precious", "--print-value-only").stdout == "value\n"
    assert "ETCD_INITIAL_CLUSTER_STATE=existing" in (machine.root / _PEERS).read_text()
    assert not instance.cloud.downloads()


def test_a_start_deletes_only_the_files_of_interrupted_defragmentations(instance: MachineInstance) -> None:
    machine = instance.machine
    instance.set_user_data()
    machine.power_on()
    etcd_serves(machine)
    assert machine.run("etcdctl", "put", "precious", "value").returncode == 0
    instance.cloud.ssm = [STARTED]
    machine.cut_power()
    snap = machine.root / _SNAP
    leftovers = [snap / "db.tmp.123", snap / "db.tmp.456"]
    other_files = [snap / "db.saved", snap.parent / "db.tmp.123"]
    for file in (*leftovers, *other_files):
        file.write_text("a copy of the database")
    # etcd before 3.7 deletes the leftovers too, so look before it starts.
    seen = machine.root / "srv/seen"
    drop_in = machine.root / "etc/systemd/system/etcd.service.d/look.conf"
    drop_in.write_text(f"[Service]\nExecStartPre=+/bin/sh -c 'ls /{_SNAP} >/srv/seen'\n")

    machine.power_on()

    etcd_serves(machine)
    assert seen.read_text().split() == ["db", "db.saved"]
    assert all(file.exists() for file in other_files)
    assert machine.run("etcdctl", "get", "precious", "--print-value-only").stdout == "value\n"


def test_a_leftover_that_etcds_user_cannot_delete_stays_and_blocks_nothing(instance: MachineInstance) -> None:
    machine = instance.machine
    instance.set_user_data()
    file_of_root = machine.root / _SNAP / "db.tmp.123"
    file_of_root.parent.mkdir(parents=True)
    file_of_root.touch()

    machine.power_on()

    eventually(instance.cloud.downloads, "the next command", lambda: machine.journal("etcd.service"))
    eventually(lambda: "db.tmp.123': Permission denied" in machine.run("journalctl").stdout, "the error of rm")


def test_an_archive_with_another_checksum_is_not_installed(instance: MachineInstance) -> None:
    machine = instance.machine
    instance.set_user_data(etcd_sha256="0" * 64)

    machine.power_on()

    eventually(lambda: "FAILED" in machine.journal("etcd.service"), "the checksum's refusal")
    assert not (machine.root / "usr/local/bin/etcd").exists()
    assert not machine.unit_is("etcd.service", "active")


def test_an_agent_that_somebody_replaced_in_s3_does_not_run(instance: MachineInstance) -> None:
    machine = instance.machine
    instance.set_user_data()
    instance.cloud.objects["assets/agent.pyz"] += b"and more"

    machine.power_on()

    eventually(lambda: "FAILED" in machine.journal("etcd.service"), "the checksum's refusal")
    assert not (machine.root / "usr/local/lib/etcd-aws-cluster/etcd-aws-agent.pyz").exists()
    assert not machine.unit_is("etcd.service", "active")


def test_a_failed_download_is_retried(instance: MachineInstance) -> None:
    machine = instance.machine
    archive = instance.cloud.objects.pop("archives/etcd.tar.gz")
    instance.set_user_data()
    machine.power_on()
    eventually(lambda: "archives/etcd.tar.gz" in instance.cloud.downloads(), "a download")

    instance.cloud.objects["archives/etcd.tar.gz"] = archive

    etcd_serves(machine)


def test_a_bucket_in_another_region_is_reported(instance: MachineInstance) -> None:
    instance.set_user_data(etcd_url="s3://in-another-region/etcd.tar.gz")

    instance.machine.power_on()

    message = "HTTP 301 for s3://in-another-region/etcd.tar.gz: expected a bucket in us-east-1"
    eventually(lambda: message in instance.machine.journal("etcd.service"), "the reason")


def test_the_certificate_is_requested_while_etcd_is_downloading(instance: MachineInstance) -> None:
    machine, may_download = instance.machine, threading.Event()
    instance.cloud.before_download = lambda name: name.endswith(".pyz") or may_download.wait(2 * WAIT_S)
    instance.set_user_data(**TLS)

    machine.power_on()

    eventually((machine.root / "etc/etcd/pki/host.crt").exists, "a certificate")
    may_download.set()
    eventually(lambda: machine.unit_is("etcd.service", "active"), "etcd", lambda: machine.journal("etcd.service"))
    assert len(instance.cloud.signer.csrs) == 1


def test_a_signer_that_fails_once_does_not_fail_the_unit(instance: MachineInstance) -> None:
    machine = instance.machine
    instance.cloud.signer.failures = [Scripted(200, b'{"refused": "not yet"}')]
    instance.set_user_data(**TLS)

    machine.power_on()

    eventually(lambda: machine.unit_is("etcd.service", "active"), "etcd", lambda: machine.journal("etcd.service"))
    assert machine.systemctl("show", "--property=NRestarts", "--value", "etcd.service").strip() == "0"


def test_a_key_that_came_with_the_image_is_replaced(instance: MachineInstance) -> None:
    machine, old = instance.machine, key_pem(new_key())
    key = machine.root / "etc/etcd/pki/host.key"
    key.parent.mkdir(parents=True)
    key.write_text(old)
    instance.set_user_data(**TLS)

    machine.power_on()

    eventually(lambda: machine.unit_is("etcd.service", "active"), "etcd", lambda: machine.journal("etcd.service"))
    assert key.read_text() != old


def test_etcd_gets_your_flags_and_serves_without_the_cloudwatch_agent(instance: MachineInstance) -> None:
    machine = instance.machine
    instance.set_user_data(member_logs="true", etcd_flags="--heartbeat-interval=200 --election-timeout=2000")

    machine.power_on()

    etcd_serves(machine)
    assert '"heartbeat-interval":"200ms","election-timeout":"2s"' in machine.journal("etcd.service")
    # There is no way to AWS's packages from here.
    eventually(lambda: "Could not resolve host" in machine.journal("etcd-logs.service"), "a failed download")
    assert machine.unit_is("etcd.service", "active")
