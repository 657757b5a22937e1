"""Which disk the data volume's script chooses. Here disks are files, in ``tests/images`` they are devices."""

import os
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest

from lab.paths import ROOT
from tests.support.disk_files import MIB, NEW_CONTENTS, USES, new_disk, random_bytes

SCRIPT = ROOT / "infra/etcd_aws_cdk/user_data/files/data-volume.sh"
LOCAL = "Amazon EC2 NVMe Instance Storage"
BLKID = """
[ -f "$4" ] && grep --quiet ours "$4" || exit 2
echo LABEL=etcd-data
"""


@dataclass
class DiskFolder:
    """A folder with disks, and stand-ins for the programs that need real ones."""

    folder: Path

    def has_program(self, name: str, does: str) -> None:
        path = self.folder / "bin" / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"#!/bin/sh\n{does}\n")
        path.chmod(0o755)

    def has_disk(self, name: str, content: bytes | None) -> None:
        """Attach a disk. One without content has no device yet."""
        shown = self.folder / "sys" / name
        (shown / "device").mkdir(parents=True)
        (shown / "device" / "model").write_text(f"{LOCAL}\n")
        (shown / "size").write_text("2097152\n")
        if content is not None:
            (self.folder / "dev").mkdir(exist_ok=True)
            (self.folder / "dev" / name).write_bytes(content + random_bytes(MIB))

    def run(self, tries: int) -> subprocess.CompletedProcess[str]:
        """Run the script, which sees this folder's disks."""
        text = SCRIPT.read_text("utf-8")
        for real, here in (("/sys/block/", "sys/"), ("=/dev/$", "=dev/$"), ("=/run/etcd-aws-cluster/", "=run/")):
            assert real in text
            text = text.replace(real, here)
        (self.folder / "data-volume").write_text(text)
        return subprocess.run(
            [shutil.which("bash") or "bash", "./data-volume", "instance-store", "0", str(tries)],
            cwd=self.folder,
            env={"PATH": f"{self.folder}/bin:{os.environ['PATH']}"},
            capture_output=True,
            text=True,
            check=False,
        )


@pytest.fixture
def host(tmp_path: Path) -> DiskFolder:
    host = DiskFolder(tmp_path)
    host.has_program("blkid", BLKID)
    host.has_program("mkfs.ext4", 'for last; do :; done; echo "formatted $last"')  # the disk is the last argument
    host.has_program("e2fsck", "exit 0")
    host.has_program("sleep", "exit 0")
    return host


@pytest.fixture
def disk(host):
    """The path of the host's only disk, which the real blkid examines."""
    if not shutil.which("blkid") or not shutil.which("mkfs.ext4"):
        pytest.skip("not run: it needs blkid and mkfs.ext4")
    (host.folder / "bin/blkid").unlink()
    host.has_disk("nvme1n1", b"")
    path = host.folder / "dev/nvme1n1"
    yield path
    path.unlink()


@pytest.mark.parametrize("content", NEW_CONTENTS)
def test_a_new_disk_is_formatted(host, disk, content):
    new_disk(disk, content=content)

    done = host.run(tries=1)

    assert done.stdout == "formatted dev/nvme1n1\n", done.stderr


@pytest.mark.parametrize("content", ["zeros", "random"])
@pytest.mark.parametrize("use", USES)
def test_a_used_disk_is_never_formatted(host, disk, content, use):
    USES[use](new_disk(disk, content=content))

    done = host.run(tries=1)

    assert (done.returncode, done.stdout) == (1, "")
    assert "dev/nvme1n1 is not empty: not used" in done.stderr


def test_a_disk_that_cannot_be_read_does_not_count_as_empty(host: DiskFolder) -> None:
    host.has_disk("nvme1n1", None)
    done = host.run(tries=2)
    assert done.returncode == 1
    assert "formatted" not in done.stdout
    assert done.stderr.count("dev/nvme1n1 cannot be read: not used") == 1, "each reason is told once"


def test_after_a_reboot_etcds_disk_may_appear_later_than_an_empty_one(host: DiskFolder) -> None:
    (host.folder / "etcd.installed").touch()
    host.has_disk("nvme1n1", b"")
    host.has_disk("nvme2n1", None)
    host.has_program("sleep", "echo ours >dev/nvme2n1")
    done = host.run(tries=0)
    assert "using dev/nvme2n1" in done.stderr
    assert "formatted" not in done.stdout


def test_a_local_disk_that_was_lost_is_formatted_again(host: DiskFolder) -> None:
    (host.folder / "etcd.installed").touch()
    host.has_disk("nvme1n1", b"")
    assert host.run(tries=0).stdout == "formatted dev/nvme1n1\n"


def test_the_script_waits_until_the_wrong_disk_is_detached(host: DiskFolder) -> None:
    host.has_disk("nvme1n1", b"ours")
    host.has_disk("nvme2n1", b"ours")
    host.has_program("sleep", "rm -r sys/nvme2n1")
    done = host.run(tries=0)
    assert "detach the wrong ones" in done.stderr
    assert "using dev/nvme1n1" in done.stderr
