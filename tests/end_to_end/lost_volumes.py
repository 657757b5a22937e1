"""Keeps the data directories of a lab's members, because the lab has no EBS volumes."""

import signal
import uuid
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from lab.paths import LabError
from tests.support.lab_harness import SETTLE_S
from tests.support.real_etcd import RealEtcd
from tests.support.volume_rescue import VolumeCopy, wait_until_stored

_EXTRA = "extra"


class LostVolumes:
    """Makes volumes that have all writes so far, in a folder. ``close`` deletes them."""

    def __init__(self, lab, folder):
        self._lab = lab
        self._folder = folder
        self._etcd = Path(lab.state.etcd)
        self._copies = []

    def of_voter(self):
        """Return the volume of a follower, which keeps running."""
        leader_id = self._lab.etcdctl.leader()
        instance_id = next(member["name"] for member in self._lab.etcdctl.members() if member["ID"] != leader_id)
        self.wait_until_stored_on(instance_id)
        return self.of_instance(instance_id)

    def wait_until_stored_on(self, instance_id):
        """Wait until an instance's volume has all writes so far. This needs a quorum."""
        self._wait_for_all_writes(self._data_dir(instance_id))

    def of_instance(self, instance_id):
        """Return the volume of an instance as it is now. Its etcd keeps running."""
        self._lab.signal_etcd(instance_id, signal.SIGSTOP)
        try:
            return self._copy(self._data_dir(instance_id))
        finally:
            self._lab.signal_etcd(instance_id, signal.SIGCONT)

    def of_learner(self):
        """Return the volume of a new learner. It has no instance, or the controller would promote it at once."""
        with self.added_by_hand("--learner") as lose_member:
            return lose_member()

    @contextmanager
    def added_by_hand(self, *options):
        """Add a member outside the group. Yield a function that kills the member, and returns its complete volume."""
        voters = [(member["name"], member["peerURLs"][0]) for member in self._lab.etcdctl.members()]
        pki = self._lab.folder(min(self._lab.instances())) / "etc/etcd/pki"
        tls = {"cert-file": pki / "host.crt", "key-file": pki / "host.key", "trusted-ca-file": pki / "ca.crt"}
        flags = [f"--peer-{option}={path}" for option, path in tls.items()]
        data_dir = self._folder / f"{_EXTRA}.data"

        with closing(RealEtcd(self._etcd, self._folder, flags=flags)) as hosts:
            add = ("member", "add", _EXTRA, f"--peer-urls={hosts.peer_url(_EXTRA)}", *options)
            self._lab.wait_for(lambda: self._try(add), SETTLE_S, "etcd to add a member")
            self._lab.etcdctl.run("endpoint", "health")  # after this read, every voter lists the new member
            hosts.join(_EXTRA, voters)

            def lose_member():
                self._wait_for_all_writes(data_dir)
                hosts.kill(_EXTRA)
                return self._copy(data_dir)

            yield lose_member

    def lose_all_members(self):
        lost = set(self._lab.instances())
        for instance_id in lost:
            self._lab.kill(instance_id)
        pid_files = [self._lab.folder(instance_id) / "etcd.pid" for instance_id in lost]
        self._lab.wait_for(lambda: not any(file.exists() for file in pid_files), SETTLE_S, "the hosts to be off")

    def close(self):
        for copy in self._copies:
            copy.close()

    def _data_dir(self, instance_id):
        return self._lab.folder(instance_id) / "var/lib/etcd/data"

    def _try(self, add_member):
        with suppress(LabError):  # etcd refuses until its members have been connected for five seconds
            return self._lab.etcdctl.run(*add_member)
        return None

    def _wait_for_all_writes(self, data_dir):
        for _ in range(2):  # when the second marker is in the file, the transaction with the first one is complete
            marker = uuid.uuid4().hex
            self._lab.etcdctl.run("put", "marker", marker)
            wait_until_stored(data_dir, marker)

    def _copy(self, data_dir):
        copy = VolumeCopy(self._etcd, data_dir, self._folder / f"volume-{len(self._copies)}")
        self._copies.append(copy)
        return copy
