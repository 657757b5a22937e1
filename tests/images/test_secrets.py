"""What leaves a host whose etcd logs each written value, with real journald and the real units."""

import json

import pytest

from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED
from tests.images.instance import add_cloudwatch_agent, etcd_serves
from tests.images.machine import eventually
from tests.support.log_filters import sent_from_file, sent_from_journal

pytestmark = pytest.mark.debian_root

SECRET = "planted-value"
VALUES = {
    "short": SECRET,
    "unprintable": f"{SECRET}\uffff",
    "just over journald's default limit": SECRET.rjust(50_000, "x"),
    "over the CloudWatch agent's limit": SECRET.rjust(1_200_000, "x"),
}
LAST_LINE = "finished defragment"


def shell(machine, script):
    done = machine.run("sh", "-ec", script)
    assert done.returncode == 0, done.stderr
    return done.stdout


def boot_stream(machine):
    add_cloudwatch_agent(machine.root)
    shell(machine, "useradd --system cwagent; systemctl restart etcd-logs")
    boot_log = machine.root / "var/log/etcd-boot.log"
    eventually(lambda: boot_log.exists() and LAST_LINE in boot_log.read_text(), "the boot log")
    return sent_from_file(boot_log.read_text().splitlines())


def journal_stream(machine):
    entries = map(json.loads, shell(machine, "journalctl --output=json --unit=etcd").splitlines())
    for entry in sent_from_journal(entries):
        message = entry["MESSAGE"] or ""  # journalctl omits a long message
        yield bytes(message).decode() if isinstance(message, list) else message


def console_after_crash(machine):
    """Return all that passes the console's filter. The machine's console discards its input, so a file replaces it."""
    unit = machine.root / "etc/systemd/system/etcd.service"
    text = unit.read_text().replace("tail -n 20", "cat").replace("-n 1000", "-n all")
    unit.write_text(text.replace(">/dev/console", ">/srv/part; mv /srv/part /srv/console"))
    shell(machine, "systemctl daemon-reload; systemctl kill --kill-whom=main --signal=KILL etcd")
    console = machine.root / "srv/console"
    eventually(console.exists, "the console's output")
    return console.read_text().splitlines()


def test_no_part_of_a_long_or_unprintable_value_leaves_the_host(instance):
    machine = instance.machine
    instance.use_etcd(RECOMMENDED)
    instance.set_user_data(etcd_version=RECOMMENDED, member_logs="true", etcd_flags="--log-level=debug")
    machine.power_on()
    etcd_serves(machine)

    for value in VALUES.values():
        (machine.root / "srv/value").write_text(value)
        shell(machine, "etcdctl --command-timeout=1m put key </srv/value")
    shell(machine, "etcdctl --command-timeout=1m defrag")
    eventually(lambda: LAST_LINE in machine.journal("etcd.service"), "the end of the log")
    assert machine.journal("etcd.service").count(SECRET) == len(VALUES)

    outputs = {read.__name__: "\n".join(read(machine)) for read in (boot_stream, journal_stream, console_after_crash)}
    leaking = [name for name, output in outputs.items() if SECRET in output]
    assert not leaking
    assert all(LAST_LINE in output for output in outputs.values())
