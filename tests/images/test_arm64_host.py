"""The host of ``init --production`` in an arm64 virtual machine. The tests share one machine."""

import json
import socket
import ssl

import pytest

from tests.images.arm64_host import COPIES, arm64_host
from tests.images.virtual_machine import CLIENT_PORT, WAIT_S

pytestmark = [pytest.mark.debian_root, pytest.mark.timeout(3600)]


@pytest.fixture(scope="module")
def host(requires_machine, tmp_path_factory):
    with arm64_host(tmp_path_factory.mktemp("host")) as host:
        host.publish_record(started=False)
        host.machine.power_on()
        host.wait_for_etcd()
        host.publish_record(started=True)
        yield host


def served_serial_number(host):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(host.folder / "ca.crt")
    context.load_cert_chain(host.folder / "client.crt", host.folder / "client.key")
    with (
        socket.create_connection(("127.0.0.1", CLIENT_PORT), timeout=WAIT_S) as connection,
        context.wrap_socket(connection, server_hostname="127.0.0.1") as tls,
    ):
        return tls.getpeercert()["serialNumber"]


def test_etcd_serves_with_tls_at_the_first_attempt(host):
    assert host.etcdctl("put", "orders", "1") == "OK"

    journal = host.machine.journal("etcd")
    assert '"go-arch":"arm64"' in journal
    assert host.machine.unit_property("etcd", "NRestarts") == "0", journal
    assert host.machine.shell("systemctl --failed --no-legend") == ""
    assert set(host.cloud.downloads()) == {key for key in host.cloud.objects if key.startswith(f"{COPIES}/")}


def test_etcd_runs_under_the_units_restrictions(host):
    pid = host.machine.unit_property("etcd", "MainPID")
    status = host.machine.shell(f"cat /proc/{pid}/status").splitlines()

    assert {"NoNewPrivs:\t1", "Seccomp:\t2", "CapBnd:\t0000000000000000"} <= set(status)
    assert host.machine.shell(f"stat --format=%U /proc/{pid}") == "etcd"
    assert "Read-only file system" in host.machine.shell(f"! touch /proc/{pid}/root/etc/etcd/pki/host.key")


def test_etcd_cannot_open_the_console(host):
    pid = host.machine.unit_property("etcd", "MainPID")
    as_etcd = f"nsenter --target={pid} --mount setpriv --reuid=etcd --regid=etcd --clear-groups"

    assert "console" not in host.machine.shell(f"{as_etcd} ls /dev").split()
    assert "cannot create /dev/console" in host.machine.shell(f"! {as_etcd} sh -c 'echo >/dev/console'")


def test_the_cloudwatch_agent_can_read_the_log_of_the_first_boot(host):
    machine = host.machine
    machine.wait_for(lambda: machine.unit_property("etcd-logs", "ActiveState") == "inactive", "the log's copy")
    config = json.loads(machine.shell("cat /opt/merged.json"))
    (boot_log,) = config["logs"]["logs_collected"]["files"]["collect_list"]
    as_agent = "setpriv --reuid=cwagent --regid=cwagent --init-groups"

    assert "downloading s3://" in machine.shell(f"{as_agent} cat {boot_log['file_path']}")
    assert "ready to serve client requests" in machine.shell(f"{as_agent} journalctl --unit=etcd")


def test_the_timer_renews_the_certificate_without_a_restart(host):
    machine = host.machine
    serial_number = served_serial_number(host)
    pid = machine.unit_property("etcd", "MainPID")

    # try-restart does not start a timer that the user data has left inactive.
    machine.shell("""
        mkdir /run/systemd/system/etcd-certificates.timer.d
        cd /run/systemd/system/etcd-certificates.timer.d
        printf '[Timer]\\nOnActiveSec=1\\nOnUnitInactiveSec=60\\nRandomizedDelaySec=0\\nAccuracySec=1\\n' >soon.conf
        systemctl daemon-reload
        systemctl try-restart etcd-certificates.timer
    """)

    machine.wait_for(lambda: served_serial_number(host) != serial_number, "a new certificate")
    assert machine.unit_property("etcd", "MainPID") == pid


def test_a_write_survives_a_power_cut(host):
    machine = host.machine
    member_id = host.member_id()
    key = machine.shell("cat /etc/etcd/pki/host.key")
    machine.shell("echo unsynced >/root/unsynced")
    host.etcdctl("put", "precious", "value")

    machine.cut_power()
    machine.power_on()

    host.wait_for_etcd()
    assert host.etcdctl("get", "precious", "--print-value-only") == "value"
    assert host.member_id() == member_id
    assert machine.shell("cat /etc/etcd/pki/host.key") == key
    assert machine.unit_property("etcd-certificates.timer", "ActiveState") == "active"
    machine.shell("test ! -s /root/unsynced")  # the power cut has lost the page cache
