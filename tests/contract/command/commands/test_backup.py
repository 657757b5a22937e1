"""Plain etcd accepts writes after it has restored what ``etcd-aws backup --out`` wrote."""

import subprocess
from argparse import Namespace
from contextlib import closing

import pytest

from etcd_aws.clock import SYSTEM_CLOCK
from etcd_aws.commands.backup import backup
from etcd_aws_cluster.core.facts.etcd_alarms import write_fence
from lab.etcdctl import Etcdctl
from lab.kv import Kv
from lab.paths import LabError
from tests.support.real_etcd import REQUEST_TIMEOUTS_S, V3, RealEtcd, eventually, find_binary
from tests.support.transfer_stack import TransferStack

pytestmark = pytest.mark.real_etcd
FENCE = write_fence(1_766_460_000).member_id


class PlainEtcd:
    """Runs one plain etcd at a time."""

    def __init__(self, hosts):
        self.hosts, self.name = hosts, "a"
        self._start()

    def _start(self):
        self.hosts.form([self.name])
        eventually(lambda: "ready to serve" in (self.hosts.directory / f"{self.name}.log").read_text())
        self.etcdctl = Etcdctl(self.hosts.binary, [self.hosts.endpoint(self.name)])

    def alarm(self, **request):
        with Kv(timeout_s=REQUEST_TIMEOUTS_S) as kv:
            return kv.post(self.hosts.endpoint(self.name), "/v3/maintenance/alarm", request).get("alarms", [])

    def raise_alarm(self, member_id, kind="CORRUPT"):
        self.alarm(action="ACTIVATE", memberID=str(member_id), alarm=kind)

    def snapshot(self):
        path = self.hosts.directory / "saved.db"
        self.etcdctl.run("snapshot", "save", str(path))
        return path.read_bytes()

    def restore(self, content):
        self.hosts.kill(self.name)
        self.name += "a"
        path, peer = self.hosts.directory / f"{self.name}.db", self.hosts.peer_url(self.name)
        path.write_bytes(content)
        tool = next(tool for tool in map(self.hosts.binary.with_name, ("etcdutl", "etcdctl")) if tool.exists())
        command = [tool, "snapshot", "restore", path, f"--data-dir={path.with_suffix('.data')}", f"--name={self.name}"]
        command += [f"--initial-cluster={self.name}={peer}", f"--initial-advertise-peer-urls={peer}"]
        subprocess.run(command, env={"ETCDCTL_API": "3"}, capture_output=True, check=True)
        self._start()


@pytest.fixture(params=V3)
def host(request, tmp_path):
    with closing(RealEtcd(find_binary(request.param), tmp_path)) as hosts:
        yield PlainEtcd(hosts)


@pytest.fixture
def export(monkeypatch, tmp_path):
    """Stores a snapshot as the newest one of a stopped cluster, and returns the content of its export."""
    stack = TransferStack(monkeypatch)
    stack.is_running = False

    def run(content, key="last.db", at=None):
        stored = stack.add("orders", key, content, {"owner": "orders"})
        path = tmp_path / f"export-{stored.version}.db"
        options = {"out": path, "at": at, "list": False, "delete": None, "output": "json"}
        backup.run(stack, Namespace(cluster="orders", clock=SYSTEM_CLOCK, **options))
        return path.read_bytes()

    return run


def test_the_export_of_a_final_snapshot_accepts_writes_and_keeps_its_history(host, export):
    host.etcdctl.run("put", "key", "first")
    host.etcdctl.run("put", "key", "second")
    host.raise_alarm(FENCE)
    fenced = host.snapshot()

    exported = export(fenced)
    assert export(fenced, "manual.db", at="now") == exported
    host.restore(exported)

    assert host.alarm(action="GET") == []
    assert host.etcdctl.run("get", "key", "--print-value-only").strip() == "second"
    assert host.etcdctl.run("get", "key", "--rev=2", "--print-value-only").strip() == "first"
    host.etcdctl.run("put", "key", "third")


def test_a_final_snapshot_straight_from_the_bucket_accepts_writes_after_alarm_disarm(host):
    host.raise_alarm(FENCE)
    host.restore(host.snapshot())
    with pytest.raises(LabError, match="corrupt cluster"):
        host.etcdctl.run("put", "key", "value")

    host.etcdctl.run("alarm", "disarm")

    host.etcdctl.run("put", "key", "value")


@pytest.mark.parametrize("host", V3[-1:], indirect=True)
@pytest.mark.parametrize("count", [1, 40], ids=["inside the bucket list", "on a page of their own"])
def test_an_export_keeps_all_other_alarms(host, export, count):
    others = {(2**64 - 1 - number, "CORRUPT") for number in range(count)} | {(0, "CORRUPT"), (FENCE, "NOSPACE")}
    for member_id, kind in others:
        host.raise_alarm(member_id, kind)
    unfenced = host.snapshot()
    assert export(unfenced) == unfenced
    host.raise_alarm(FENCE)
    host.raise_alarm(FENCE + 1)

    host.restore(export(host.snapshot()))

    assert {(int(alarm.get("memberID", 0)), alarm["alarm"]) for alarm in host.alarm(action="GET")} == others
    host.etcdctl.run("alarm", "disarm")
    assert host.alarm(action="GET") == []
