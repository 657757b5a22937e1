"""Rescues volumes of each etcd version as the manual says. test_documented_commands.py also restores the files."""

from contextlib import ExitStack, closing

import pytest

from tests.contract.etcd_tools import etcdctl, snapshot_status
from tests.support.real_etcd import V3, RealEtcd, eventually, find_binary
from tests.support.volume_rescue import VolumeCopy, wait_until_stored

PASSWORD = "secret"
LOGIN = f"etcd-aws:{PASSWORD}"
ENABLE_AUTHENTICATION = (
    "user add root --no-password",
    "user grant-role root root",
    f"user add {LOGIN}",
    "user grant-role etcd-aws root",
    "auth enable",
)


@pytest.mark.parametrize("version", V3)
def test_the_newer_volume_is_recognized_and_both_a_voter_and_a_learner_are_rescued(version, tmp_path):
    with closing(RealEtcd(find_binary(version), tmp_path)) as hosts, ExitStack() as copies:

        def write_and_lose(name):
            # A write is certain to be on the disk, and marked as committed, only when the next one is there.
            for key in ("/order", "/marker"):
                value = f"{key} before the loss of {name}"
                etcdctl(hosts, f"--user={LOGIN}", "--dial-timeout=60s", "put", key, value)
                wait_until_stored(tmp_path / f"{name}.data", value)
            hosts.kill(name)
            return copies.enter_context(closing(VolumeCopy(hosts.binary, tmp_path / f"{name}.data", tmp_path / name)))

        hosts.form(["a"])
        eventually(lambda: "ready to serve" in (tmp_path / "a.log").read_text())
        etcdctl(hosts, "member", "add", "b", "--learner", f"--peer-urls={hosts.peer_url('b')}")
        hosts.join("b", [("a", hosts.peer_url("a"))])
        for command in ENABLE_AUTHENTICATION:
            etcdctl(hosts, *command.split())
        learner = write_and_lose("b")
        voter = write_and_lose("a")

        learner_revision = learner.revision()
        voter_revision = voter.revision()
        assert 1 < learner_revision < voter_revision
        assert learner.last_write() <= voter.last_write()

        assert "/order" in voter.rescue_voter(PASSWORD)
        assert snapshot_status(hosts, voter.rescued_file)["revision"] >= voter_revision

        learner.rescue_learner()
        assert snapshot_status(hosts, learner.rescued_file)["revision"] >= learner_revision
