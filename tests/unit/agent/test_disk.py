"""The disk: whole files or none, and data that is moved but never deleted."""

import errno
import os
import stat
import subprocess
import sys
from pathlib import Path

import pytest

from etcd_aws_agent import disk
from etcd_aws_agent.plan import Identity, Local
from tests.fakes.fake_host_aws import ADDRESS, INSTANCE
from tests.support.agent_host import AgentHost

ME = Identity(instance_id=INSTANCE, private_ip=ADDRESS, region="us-east-1")
AGENT = Path(disk.__file__).parents[1]


def inspect(host: AgentHost) -> Local:
    return disk.inspect(host.data_dir, host.peers_file, ME)


def test_a_file_is_world_readable_and_is_written_only_if_it_changes(tmp_path: Path) -> None:
    path = tmp_path / "etc" / "sysconfig" / "etcd-peers"
    old_umask = os.umask(0o077)
    try:
        assert disk.write_if_changed(path, "A=1\n")
    finally:
        os.umask(old_umask)
    assert stat.S_IMODE(path.stat().st_mode) == 0o644
    assert list(path.parent.iterdir()) == [path]

    before = path.stat()
    assert not disk.write_if_changed(path, "A=1\n")
    assert (path.stat().st_ino, path.stat().st_mtime_ns) == (before.st_ino, before.st_mtime_ns)

    path.chmod(0o600)
    assert disk.write_if_changed(path, "A=1\n")
    assert stat.S_IMODE(path.stat().st_mode) == 0o644


@pytest.mark.parametrize(
    ("step", "left"),
    [
        ("os.fchmod", "OLD=1\n"),
        ("os.fsync", "OLD=1\n"),
        ("Path.replace", "OLD=1\n"),
        ("disk.sync_directory", "NEW=1\n"),
    ],
)
def test_a_write_that_is_killed_at_any_step_leaves_the_old_or_the_new_file(
    tmp_path: Path, step: str, left: str
) -> None:
    path = tmp_path / "etcd-peers"
    path.write_text("OLD=1\n")
    # Another process really dies there, without a chance to tidy up.
    code = (
        "import os, sys; from pathlib import Path; from etcd_aws_agent import disk\n"
        f"{step} = lambda *a, **k: os._exit(9)\n"
        f"disk.write_if_changed(Path({str(path)!r}), 'NEW=1\\n')\n"
    )

    done = subprocess.run([sys.executable, "-c", code], env={**os.environ, "PYTHONPATH": str(AGENT)}, check=False)

    assert (done.returncode, path.read_text()) == (9, left)
    assert disk.write_if_changed(path, "NEW=2\n")
    assert path.read_text() == "NEW=2\n"


def test_a_failed_write_leaves_only_the_old_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = tmp_path / "etcd-peers"
    path.write_text("OLD=1\n")

    def full(_descriptor: int) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(os, "fsync", full)

    with pytest.raises(OSError, match="No space"):
        disk.write_if_changed(path, "NEW=1\n")

    assert list(tmp_path.iterdir()) == [path]
    assert path.read_text() == "OLD=1\n"


def test_old_data_is_moved_next_to_the_data_directory_which_keeps_its_mode(host: AgentHost) -> None:
    host.data_dir.chmod(0o700)

    for _ in range(3):  # within a second, too
        host.write_wal()
        target = disk.move_data_aside(host.data_dir)
        assert target.parent == host.data_dir.parent
        assert not inspect(host).has_wal

    assert [path.read_text() for path in host.wal_files()] == ["precious"] * 3
    assert stat.S_IMODE(host.data_dir.stat().st_mode) == 0o700


def test_old_data_stays_inside_a_data_directory_that_is_a_mount_point(
    host: AgentHost, monkeypatch: pytest.MonkeyPatch
) -> None:
    host.write_wal()
    really_rename = os.rename

    def rename(source: Path, target: Path) -> None:
        if Path(target).parent != host.data_dir:
            raise OSError(errno.EXDEV, "Invalid cross-device link")
        really_rename(source, target)

    monkeypatch.setattr(os, "rename", rename)

    target = disk.move_data_aside(host.data_dir)

    assert target.parent == host.data_dir
    assert [path.read_text() for path in host.wal_files()] == ["precious"]
    assert not inspect(host).has_wal


@pytest.mark.parametrize("content", ["", "{", "[]", '"x"', "{}", '{"token": "t"}', "\x00\xff", "[" * 4000])
def test_a_corrupt_marker_is_treated_as_missing(host: AgentHost, content: str) -> None:
    host.marker_file.write_text(content)

    assert inspect(host).marker is None


def test_the_peers_file_of_another_instance_does_not_count_as_its_own(host: AgentHost) -> None:
    host.write_peers_file(INSTANCE + "4")
    assert not inspect(host).has_own_peers_file

    host.write_peers_file(INSTANCE)
    assert inspect(host).has_own_peers_file


def test_a_wal_directory_without_logs_is_no_wal(host: AgentHost) -> None:
    (host.data_dir / "member" / "wal").mkdir(parents=True)

    assert not inspect(host).has_wal


@pytest.mark.parametrize(
    ("path", "is_mounted"),
    [("/var/lib/etcd", True), ("/var/lib/etcd/data", True), ("/my disk/data", True), ("/var/lib/etcd2", False)],
)
def test_a_path_is_mounted_if_it_is_in_any_mount_but_the_root(path, is_mounted, tmp_path, monkeypatch) -> None:
    mounts = tmp_path / "mountinfo"
    mounts.write_text(
        "90 70 0:52 / / rw,relatime - overlay overlay rw\n"
        "91 90 8:1 /var/lib/etcd /var/lib/etcd rw,relatime - ext4 /dev/sda1 rw\n"
        "92 90 8:1 /var/lib/etcd2 /my\\040disk rw,relatime - ext4 /dev/sda1 rw\n"
    )
    monkeypatch.setattr(disk, "MOUNTS", mounts)

    assert disk.is_mounted(Path(path)) is is_mounted
