"""The serial console of an arm64 virtual machine, which EC2 returns for ``get-console-output``.

The host has a data volume and a mirror for etcd's archive, and each step of its first boot fails at first. The tests
share the machine and run in the order written: each removes the previous test's fault.
"""

import pytest

from tests.images.arm64_host import arm64_host
from tests.images.cloud import MIRROR
from tests.images.instance import ARCHIVE_KEY

pytestmark = [pytest.mark.debian_root, pytest.mark.timeout(3600)]

ARCHIVE_URL = f"https://{MIRROR}/etcd.tar.gz"
QUERY = "signature=for-the-mirror-only"
PASSWORD = "for-etcd-only"


@pytest.fixture(scope="module")
def host(requires_machine, tmp_path_factory):
    volume = {"data_volume": "ebs", "data_volume_gib": "1", "quota_mib": "256"}
    with arm64_host(tmp_path_factory.mktemp("console"), etcd_url=f"{ARCHIVE_URL}?{QUERY}", **volume) as host:
        host.machine.power_on()
        host.machine.shell("echo AGENT_DEADLINE_S=10 >/etc/etcd-aws-cluster/etcd.env")
        yield host


def show_disks_as_ebs(machine):
    """QEMU cannot set an NVMe disk's model, so this covers the files in which the kernel reports it."""
    machine.shell("""
        echo 'Amazon Elastic Block Store' >/run/model
        for model in /sys/block/nvme*/device/model; do mount --bind /run/model "$model"; done
    """)


def assert_failure_is_on_console(machine, reason):
    """Wait until etcd's unit has logged this reason and has failed, and check the console."""

    def has_failed():
        _, _, later_lines = machine.journal("etcd").partition(reason)
        return "Failed with result" in later_lines

    machine.wait_for(has_failed, f"a failure with '{reason}'")
    assert reason in machine.console(), machine.journal("etcd")[-2000:]


def test_the_console_reports_a_missing_data_volume(host):
    machine = host.machine
    machine.wait_for(lambda: "found neither etcd's disk nor an empty one" in machine.console(), "the reason")


def test_the_console_names_a_failed_download(host):
    show_disks_as_ebs(host.machine)

    assert_failure_is_on_console(host.machine, f"cannot download {ARCHIVE_URL}")
    assert "returned error: 404" in host.machine.console()


def test_the_console_names_a_download_with_another_checksum(host):
    host.cloud.mirror[f"/etcd.tar.gz?{QUERY}"] = b"another archive"

    assert_failure_is_on_console(host.machine, "does not have the SHA-256")


def test_the_console_shows_why_the_agent_gave_up(host):
    host.cloud.mirror[f"/etcd.tar.gz?{QUERY}"] = host.cloud.objects[ARCHIVE_KEY]

    assert_failure_is_on_console(host.machine, 'event="gave up" reason="no record yet"')


def test_etcd_serves_from_the_data_volume_once_the_faults_are_gone(host):
    host.publish_record(started=False)

    host.wait_for_etcd()
    host.etcdctl("user", "add", f"orders:{PASSWORD}", "--interactive=false")
    assert host.machine.shell("findmnt --noheadings --output=SOURCE /var/lib/etcd") == "/dev/nvme1n1"


def test_the_console_shows_why_etcd_exited(host):
    host.publish_record(started=True)

    host.machine.shell("chown root /var/lib/etcd/data/member/snap/db; systemctl kill --signal=KILL etcd")

    assert_failure_is_on_console(host.machine, "member/snap/db: permission denied")


def test_the_console_shows_no_secret(host):
    # With other failures, any line of the journal could be among those that reach the console.
    output = host.machine.console() + host.machine.journal("etcd*")

    assert [secret for secret in (QUERY, PASSWORD, *host.secrets()) if secret in output] == []
