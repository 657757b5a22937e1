"""Damages the database file of one member in a lab, and shows what each member then has."""

import itertools
import json
import os
import re
import signal
from base64 import b64encode
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from etcd_aws_cluster.etcd.protobuf import encode
from lab.kv import FAILURES, Kv
from lab.paths import LabError
from tests.support.lab_harness import SETTLE_S, LabHarness
from tests.support.real_etcd import REQUEST_TIMEOUTS_S, change_byte

_lease_ids = itertools.count(123456789)


class DamagedCluster(LabHarness):
    """A cluster of three. Methods that damage a member take its instance ID."""

    def urls(self):
        """Return the client URL of each running member, by its instance ID."""
        return {member["name"]: member["clientURLs"][0] for member in self.lab.etcdctl.members()}

    def leader_and_followers(self):
        leader_id = self.lab.etcdctl.leader()
        members = sorted(self.lab.etcdctl.members(), key=lambda member: member["ID"] != leader_id)
        return [member["name"] for member in members]

    def make_leader(self, instance_id):
        leader, *_ = self.leader_and_followers()
        (member_id,) = (member["ID"] for member in self.lab.etcdctl.members() if member["name"] == instance_id)
        self.post(self.urls()[leader], "maintenance/transfer-leadership", targetID=str(member_id))

    def post(self, url, path, **body):
        with Kv(self.lab.tls, REQUEST_TIMEOUTS_S) as kv:
            return kv.post(url, f"/v3/{path}", body)

    def put(self, url, key, value, **options):
        """Write a key through one member, and return the revision."""
        response = self.post(url, "kv/put", key=_base64(key), value=_base64(value), **options)
        return int(response["header"]["revision"])

    def value_at(self, url, key):
        with Kv(self.lab.tls, REQUEST_TIMEOUTS_S) as kv:
            _, stored = kv.get(url, key)
        return stored.value if stored else None

    def values(self, key):
        """Return the different values that the members have for a key."""
        return {self.value_at(url, key) for url in self.lab.client_urls()}

    def has_alarm(self):
        return "CORRUPT" in self.lab.etcdctl.run("alarm", "list")

    def compact(self, url):
        """Compact to an earlier revision, as etcd does once an hour."""
        revision = self.put(url, "before the compaction", "value")
        self.put(url, "after the compaction", "value")
        self.post(url, "kv/compaction", revision=revision)

    def prove_same_data(self) -> None:
        """Let the controller record that all members have the same data."""

        def is_proven():
            self.compact(self.lab.client_urls()[0])
            for _ in range(2):  # a cold start forgets what earlier runs have seen
                self.run_controller()
            record = self.lab.record()
            return set(record.get("same_data", {})) == {member["id"] for member in record["members"]}

        self.lab.wait_for(is_proven, SETTLE_S, "the comparison")

    def take_snapshot(self):
        """Run the hourly backup, and return the instance that has sent the snapshot."""
        response = self.lab.client("lambda").invoke(FunctionName="etcd-backup-etcd", Payload="{}")
        source_url = json.load(response["Payload"])["member"]
        return next(instance_id for instance_id, url in self.urls().items() if url == source_url)

    def wait_for_replacement(self, *instance_ids):
        def is_replaced():
            self.run_controller()
            return self.lab.instances().keys().isdisjoint(instance_ids) and self.is_settled(3)

        self.lab.wait_for(is_replaced, SETTLE_S * len(instance_ids), "the replacement")

    @contextmanager
    def without_replacements(self) -> Iterator[None]:
        """Keep unhealthy instances in service. The lab would replace them at once, but AWS can take minutes."""
        process = {"AutoScalingGroupName": self.lab.state.cluster, "ScalingProcesses": ["ReplaceUnhealthy"]}
        self.lab.autoscaling.suspend_processes(**process)
        try:
            yield
        finally:
            self.lab.autoscaling.resume_processes(**process)

    def restart(self, instance_id):
        """Kill a member, and wait until it serves again. It then no longer counts for a proven majority."""
        self._restart_after(instance_id, lambda: None)

    def change_value(self, instance_id: str, value: str) -> None:
        """Change the first byte of a value."""
        change_byte(self._database(instance_id), value.encode(), self.urls()[instance_id], self.lab.tls)

    def miss_write(self, instance_id, key, value):
        """Write a key that one member does not apply, because it has lost the key's lease."""
        urls = self.urls()
        own_url = urls.pop(instance_id)
        other_url = next(iter(urls.values()))
        lease_id = next(_lease_ids)
        self.post(other_url, "lease/grant", ID=lease_id, TTL=86400)
        self._increment_last_byte(instance_id, re.escape(encode(lease_id)))  # etcd stores a lease as protobuf

        self.put(other_url, key, value, lease=lease_id)
        assert self.value_at(own_url, key) is None

    def drop_writes(self, instance_id):
        """Raise a member's auth revision. It then rejects the writes that other members have authorized."""
        self._increment_last_byte(instance_id, b"authRevision\0{6}..")

    def _increment_last_byte(self, instance_id, pattern):
        """Change each match in a member's file. etcd reads leases and users only when it starts."""
        database = self._database(instance_id)

        def find_matches():
            return list(re.finditer(pattern, database.read_bytes(), re.DOTALL))

        def edit():
            with database.open("r+b", buffering=0) as file:
                for match in find_matches():
                    os.pwrite(file.fileno(), bytes([match[0][-1] + 1]), match.end() - 1)

        url = self.urls()[instance_id]
        self.value_at(url, "any key")  # the member has now applied all earlier requests
        self.post(url, "maintenance/hash")  # this call commits them to the file
        assert find_matches()
        self._restart_after(instance_id, edit)

    def _restart_after(self, instance_id, edit):
        url = self.urls()[instance_id]
        self.lab.signal_etcd(instance_id, signal.SIGSTOP)
        edit()
        self.lab.signal_etcd(instance_id, signal.SIGKILL)

        def is_serving():
            with suppress(LabError, *FAILURES):
                return self.value_at(url, "any key") is None
            return False

        self.lab.wait_for(is_serving, SETTLE_S, "the member to serve again")

    def _database(self, instance_id):
        (database,) = self.lab.folder(instance_id).glob("var/**/member/snap/db")
        return database


def _base64(text):
    return b64encode(text.encode()).decode()
