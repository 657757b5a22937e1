"""Clusters that differ from the recommended one, for the shipped command, controller and status with the fakes."""

from types import SimpleNamespace
from typing import NamedTuple

from botocore.exceptions import ClientError

from etcd_aws_cdk.settings.recommended import MEMBERSHIP_ONLY
from etcd_aws_cluster.api.names import backup_name
from etcd_aws_cluster.core.facts.policy import Policy
from tests.infra.advice import StackCapabilities
from tests.support.command_harness import CommandHarness
from tests.support.launch_templates import encoded
from tests.support.templates import ATTACHED, HTTPS

_PREPARED_FOR_STOPS = StackCapabilities(ATTACHED | {"etcd:members_role_name": "members"})
_MEMBERSHIP_ONLY = StackCapabilities(ATTACHED | {f"etcd:{name}": value for name, value in MEMBERSHIP_ONLY.items()})
_OWN_GROUP = StackCapabilities(HTTPS)
_WITHOUT_BACKUPS = StackCapabilities(HTTPS | {"etcd:backup_interval_min": 0})


class Kind(NamedTuple):
    """A stack's settings, and the etcd that its members run."""

    stack: StackCapabilities
    version: str = "3.5.29"
    has_v2_keys: bool = False

    @property
    def is_attached(self):
        return "etcd:attach" in self.stack.context

    @property
    def has_monitoring(self):
        return self.stack.context.get("etcd:monitoring", True)


KINDS = {
    "attached 2.3": Kind(_MEMBERSHIP_ONLY, "2.3.8"),
    "attached 2.3 with backups": Kind(_PREPARED_FOR_STOPS, "2.3.8"),
    "attached 3.3": Kind(_PREPARED_FOR_STOPS, "3.3.27"),
    "attached with v2 keys": Kind(_PREPARED_FOR_STOPS, has_v2_keys=True),
    "v2 keys": Kind(_OWN_GROUP, has_v2_keys=True),
    "v2 keys without backups": Kind(_WITHOUT_BACKUPS, has_v2_keys=True),
    "without backups": Kind(_WITHOUT_BACKUPS),
    "without alarms": Kind(StackCapabilities(HTTPS | {"etcd:monitoring": False})),
    "one member": Kind(StackCapabilities(HTTPS | {"etcd:size": 1})),
}


class ClusterOfKind(CommandHarness):
    """A cluster with a backup, if its stack has a bucket, and with writes after that backup."""

    meta = SimpleNamespace(region_name=CommandHarness.region_name)

    def __init__(self, monkeypatch, capsys, kind):
        policy = Policy(has_backups=kind.stack.has_backups, group_is_attached=kind.is_attached)
        super().__init__(monkeypatch, capsys, kind.stack.size or 3, version=kind.version, policy=policy)
        self.kind = kind
        self.size = kind.stack.size
        if kind.is_attached:
            self.group_tags = []

        if kind.has_v2_keys:
            self.world.etcd.write_v2_key("/network/config")
        if kind.stack.has_backups:
            self.world.backups.add("manual.db", frozenset({"an earlier write"}))
        self.world.write()
        self._write_after_each_final_snapshot()

    def describe_launch_template_versions(self, **_request):
        """The user data of an attached group, which ``refresh`` reads."""
        user_data = encoded("python3 etcd-aws-agent.pyz")
        return {"LaunchTemplateVersions": [{"LaunchTemplateData": {"UserData": user_data}}]}

    def _write_after_each_final_snapshot(self):
        """The real backup function works in the background, so a client can write before the controller looks again."""
        request_final = self.world.backups.request_final

        def request_and_write():
            request_final()
            self.world.write()

        self.world.backups.request_final = request_and_write

    @property
    def is_first_cluster_running(self):
        """Whether the cluster that the test began with still has a quorum."""
        etcd = self.world.etcd
        first = etcd.clusters[0]
        running = [process for process in etcd.processes.values() if process.is_running and process.cluster is first]
        return len(running) > len(first.voters) // 2

    def has_lost_data(self):
        """Whether an acknowledged write of the first cluster is neither in that cluster nor in a snapshot."""
        if self.is_first_cluster_running:
            return False
        first = self.world.etcd.clusters[0]
        return bool(first.v2_keys) or first.data not in self.world.backups.stored.values()

    def status(self):
        return super().status() | {"has_monitoring": self.kind.has_monitoring}

    def invoke(self, **request):
        if request["FunctionName"] == backup_name("etcd") and not self.kind.stack.has_backups:
            raise ClientError({"Error": {"Code": "ResourceNotFoundException"}}, "Invoke")
        return super().invoke(**request)

    def delete_stack(self, **request):
        if self.kind.is_attached:  # the group is not part of the stack
            self.stack_status = "DELETE_COMPLETE"
        else:
            super().delete_stack(**request)
