"""Runs the manual's commands on a ``CommandHarness``. A snapshot file is the set of the writes in it."""

import io
import re
import shlex
from itertools import pairwise
from pathlib import Path

import jmespath

from etcd_aws_cluster.buckets.snapshots import as_time
from tests.support.command_harness import SNAPSHOT_FILE, CommandHarness
from tests.support.procedures import Reader
from tests.unit.command.stopped_cluster import delete_parameters


class FakeReader(Reader):
    """Types into a terminal whose cluster ``orders`` is the harness's.

    Attributes:
        instance: The instance that the manual's example ID stands for.
        data_of_members: By instance, the data of a member that is behind. Other members have the cluster's data.
        volume: The data on the volume that the reader mounts.
        local_etcd: The data of the etcd that a plain ``etcdctl`` reaches.
        files: The data in each snapshot file.
    """

    def __init__(self, monkeypatch, capsys):
        super().__init__()
        self._monkeypatch = monkeypatch
        self._capsys = capsys
        self.cluster = CommandHarness(monkeypatch, capsys)
        self.cluster.on_step = self._forget_lost_disks
        self.old_cluster = None
        self.instance = None
        self.data_of_members = {}
        self.volume = None
        self.local_etcd = None
        self.files = {}

    @property
    def world(self):
        return self.cluster.world

    def deploy_new_cluster(self):
        """Create the cluster ``orders2``. The old cluster is no longer reachable."""
        self.old_cluster = self.cluster
        self.cluster = CommandHarness(self._monkeypatch, self._capsys)

    def revision(self, command):
        return len(self.files[command.split()[3]])

    def run(self, command):
        match shlex.split(command):
            case ["etcd-aws", "connect", _, "--", "etcdctl", "snapshot", "save", file]:
                self._etcd_aws("connect", self._cluster_name, "--", "true")
                self._store(file, self.data_of_members.get(self.cluster.tunnels[-1], self.world.data()))
            case ["etcd-aws", *words]:
                self._etcd_aws(*words)
            case ["aws", service, operation, *words]:
                self._aws(service, operation, words)
            case ["etcd", *flags] if "--force-new-cluster" in flags:
                self.local_etcd = self.volume
            case ["etcdctl", "snapshot", "save", file, *_]:
                self._store(file, self.local_etcd)
            case ["date", *_] | ["etcdutl", "snapshot", "status", *_] | ["etcdctl", "get", *_]:
                pass  # these only show what is on the volume
            case _:
                raise AssertionError(f"the fakes cannot run: {command}")
        self.world.live(minutes=2)  # the reader reads the next step

    @property
    def _cluster_name(self):
        return "orders2" if self.old_cluster else "orders"

    def _forget_lost_disks(self):
        """The fake would take a new cluster with the same generation and addresses for the old one."""
        etcd = self.world.etcd
        running = [process.cluster for process in etcd.processes.values() if process.is_running]
        etcd.clusters[:] = [cluster for cluster in etcd.clusters if cluster in running]

    def _store(self, file, data):
        assert data, f"nothing can be saved as {file}"
        Path(file).write_bytes(SNAPSHOT_FILE)
        self.files[file] = data

    def _etcd_aws(self, subcommand, name, *words):
        assert name == self._cluster_name
        line = " ".join([subcommand, "etcd", *words]).replace("2026-12-17T03:00", "now")
        if imported := re.search(r"--from (\S+)", line):
            self.cluster._exported_data = self.files[imported[1]]
        answer = "yes" if subcommand == "repair-record" else "etcd"
        self._monkeypatch.setattr("sys.stdin", io.StringIO(f"{answer}\n" * 9))

        exit_code, output = self.cluster.run(line)

        assert exit_code == 0 or (subcommand, exit_code) == ("status", 1), f"{line}\n{output}"
        if exported := re.search(r"--out (\S+)", line):
            self.files[exported[1]] = self.cluster._exported_data

    def _aws(self, service, operation, words):
        options = dict(pairwise(words))  # each word, and the word after it
        match service, operation:
            case "autoscaling", "update-auto-scaling-group":
                sizes = {"MinSize": int(options["--min-size"]), "DesiredCapacity": int(options["--desired-capacity"])}
                self.cluster.update_auto_scaling_group(AutoScalingGroupName="etcd", **sizes)
            case "autoscaling", "set-instance-health":
                self.cluster.set_instance_health(InstanceId=self.instance, HealthStatus=options["--health-status"])
            case "ec2", "create-snapshots":
                pass  # the incident has set ``volume``
            case "ec2", "terminate-instances":
                self.world.group.lose(self.instance)
            case "ssm", "delete-parameter":
                delete_parameters(self.cluster, options["--name"].removeprefix("/etcd-aws-cluster/orders/"))
            case "s3api", "list-object-versions" if "delete-object" in words:
                self._delete_versions(options["--prefix"], options["--query"], options["--key"])
            case _:
                raise AssertionError(f"the fakes cannot run: aws {service} {operation}")

    def _delete_versions(self, prefix, query, key):
        """Delete the versions that a query selects from S3's listing, which has each key's newest version first."""
        versions = [
            {"Key": snapshot["key"], "VersionId": snapshot["version"], "LastModified": snapshot["time"]}
            for snapshot in reversed(self.cluster.snapshots)
            if snapshot["key"].startswith(prefix)
        ]
        tomorrow = as_time(self.world.clock.now() + 86400)[:10]  # even such a careless date must lose nothing
        selected = jmespath.search(query.replace("2026-12-01", tomorrow), {"Versions": versions})
        assert selected

        for (version,) in selected:
            (snapshot,) = (
                listed for listed in self.cluster.snapshots if (listed["key"], listed["version"]) == (key, version)
            )
            self.cluster.snapshots.remove(snapshot)
            self.world.backups.stored[version] = frozenset()
            self.world.backups.deleted.add(version)
