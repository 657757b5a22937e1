"""Runs ``restore-keys`` for a ``BackedUpMember``, with the real code of the repair and the backup function."""

import time
from base64 import b64decode

from etcd_aws.__main__ import main
from etcd_aws_cluster.api import backup_operations as operations
from etcd_aws_cluster.backup.continuous.restore_points import RestorePoints
from etcd_aws_cluster.backup.restores import Restores
from etcd_aws_cluster.buckets.snapshots import SnapshotBucket
from etcd_aws_cluster.core.errors import ClusterError
from etcd_aws_cluster.repair.function import _problem
from tests.contract.gateway import b64
from tests.contract.key_history import Operator, repair
from tests.fakes.fake_functions import FunctionCrashError

COMMAND = "etcd-aws restore-keys orders "


class Shop:
    """A member with backups, and an operator who runs ``restore-keys``."""

    def __init__(self, cluster, monkeypatch, capsys, *, has_changes):
        self.cluster = cluster
        self._has_changes = has_changes
        self._capsys = capsys
        self._monkeypatch = monkeypatch
        self.start_new_process()
        points = RestorePoints(cluster.backups, cluster.changes if has_changes else None)
        self._restores = restores = Restores(cluster.backups, points, None)

        monkeypatch.setattr("etcd_aws.cli.describe_location", lambda *_: "")
        self.functions = functions = Operator(monkeypatch, capsys, self._steps).functions
        functions.respond("changes", lambda call: self._steps.changes(**call.request))
        functions.respond("lost", self._lost)
        self.before_each_call(lambda: None)
        functions.respond(operations.SelectRestorePoint, self._select)
        functions.respond(operations.AssembleSnapshot, lambda call: restores.assemble(call.request.search))

    def start_new_process(self):
        """Let the next calls reach another process of the repair function, for the running member."""
        self._steps = repair(self.cluster, changes=self._has_changes)

    def _select(self, call):
        try:
            return self._restores.select(call.request.selection)
        except ClusterError as error:
            raise FunctionCrashError(type(error).__name__, str(error)) from error

    def _lost(self, call):
        try:
            return self._steps.lost(**call.request)
        except ClusterError as error:  # the command then reads the backups
            return _problem(error)

    def before_each_call(self, action):
        """Run an action before each call that writes. If it returns a response, the call is not made."""
        self.functions.respond("bring_back", lambda call: action() or self._steps.bring_back(**call.request))

    def back_up(self):
        if self._has_changes:
            self.cluster.capture()
        else:
            # As in the function, each snapshot has a new SnapshotBucket, which notes when the snapshot begins.
            cluster = self.cluster
            backups = SnapshotBucket(cluster.s3, cluster.snapshot_bucket, cluster.backups.owner)
            backups.take(cluster.client, cluster.client.read(cluster.endpoint), "")

    def moment(self):
        """Return a time that is after all earlier writes and backups, and before all later ones."""
        time.sleep(2)  # backups have their times in whole seconds
        moment = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime())
        time.sleep(2)
        return moment

    def delete_prefix(self, prefix):
        end = prefix[:-1] + bytes([prefix[-1] + 1])
        return int(self.cluster.call("/kv/deleterange", key=b64(prefix), range_end=b64(end))["header"]["revision"])

    def compact(self):
        self.cluster.call("/kv/compaction", revision=str(self.cluster.put(b"/other")), physical=True)

    def compact_backed_up(self):
        """Compact all history without a further write, so that nothing is dropped that the last backup lacks."""
        revision = self.cluster.call("/kv/range", key=b64(b"/other"))["header"]["revision"]
        self.cluster.call("/kv/compaction", revision=revision, physical=True)

    def values(self, prefix):
        pairs = ((b64decode(kv["key"]), b64decode(kv.get("value", ""))) for kv in self.cluster.data())
        return {key: value for key, value in pairs if key.startswith(prefix)}

    def history(self, command_line):
        """Run a command line of ``etcd-aws history``, and return its output."""
        assert main(command_line.split()[1:]) == 0
        return self._capsys.readouterr().out

    def run(self, arguments, *answers):
        """Return the exit code and the output. With answers, the command runs in a terminal."""
        remaining_answers = iter(answers)
        self._monkeypatch.setattr("sys.stdin.isatty", lambda: bool(answers))
        self._monkeypatch.setattr("builtins.input", lambda _question: next(remaining_answers))
        exit_code = main(["restore-keys", "orders", *arguments.split(), "--without-snapshot"])
        return exit_code, "".join(self._capsys.readouterr())


def offered(output):
    """Return the arguments of each command that the output offers."""
    return [line.removeprefix(COMMAND) for line in output.splitlines() if line.startswith(COMMAND)]
