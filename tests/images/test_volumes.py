"""Runs the shipped disk script and its units on loop devices that look like NVMe disks."""

import hashlib
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.images.instance import STARTED, MachineInstance, etcd_serves, member_id
from tests.images.machine import Machine, eventually
from tests.support.disk_files import GIB, USES, formatted, label_of, new_disk

pytestmark = pytest.mark.debian_root

EBS = "Amazon Elastic Block Store"
LOCAL = "Amazon EC2 NVMe Instance Storage"
_SCRIPT = "/usr/local/lib/etcd-aws-cluster/data-volume"


def a_disk(folder: Path, name: str, size: int = GIB) -> Path:
    """A new disk, which holds random bytes."""
    return new_disk(folder / f"{name}.image", size)


def contents(image: Path) -> str:
    """What is on a disk."""
    with image.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


@pytest.fixture
def bare(make_machine: Callable[..., Machine]) -> Machine:
    """A machine with the script and nothing else of ours, still off."""
    machine: Machine = make_machine()
    script = machine.root / _SCRIPT[1:]
    script.parent.mkdir(parents=True)
    script.write_text((Path(__file__).parents[2] / "infra/etcd_aws_cdk/user_data/files/data-volume.sh").read_text())
    script.chmod(0o755)
    (machine.root / "etc/cloud/cloud-init.disabled").touch()
    return machine


def chosen(machine: Machine, kind: str) -> str:
    """Run the script, and return the disk that it chose."""
    done = machine.run(_SCRIPT, kind, "1" if kind == "ebs" else "0", "1")
    assert done.returncode == 0, done.stderr
    return machine.run("readlink", "/run/etcd-aws-cluster/data-volume").stdout.strip()


def refusal(machine: Machine, kind: str = "ebs") -> str:
    """Run the script, expect it to fail, and return its error output."""
    done = machine.run(_SCRIPT, kind, "1" if kind == "ebs" else "0", "1")
    assert done.returncode == 1, done.stderr
    assert machine.run("test", "-e", "/run/etcd-aws-cluster/data-volume").returncode == 1
    return done.stderr


def test_an_empty_disk_gets_a_file_system_once(bare: Machine, tmp_path: Path) -> None:
    disk = a_disk(tmp_path, "empty")
    bare.disks = {"nvme1n1": (disk, EBS)}
    bare.power_on()

    assert chosen(bare, "ebs") == "/dev/nvme1n1"

    assert label_of(disk) == "etcd-data"
    identity = bare.run("blkid", "--probe", "--match-tag", "UUID", "/dev/nvme1n1").stdout
    assert chosen(bare, "ebs") == "/dev/nvme1n1"
    assert bare.run("blkid", "--probe", "--match-tag", "UUID", "/dev/nvme1n1").stdout == identity


def test_our_disk_is_found_under_any_name_and_of_any_size(bare: Machine, tmp_path: Path) -> None:
    ours = formatted(a_disk(tmp_path, "ours", 2 * GIB), "etcd-data")
    empty = a_disk(tmp_path, "empty")
    bare.disks = {"nvme1n1": (empty, EBS), "nvme3n1": (ours, EBS)}
    bare.power_on()

    assert chosen(bare, "ebs") == "/dev/nvme3n1"
    assert not label_of(empty)


# tests/infra tries all uses, on files.
@pytest.mark.parametrize("use", ["another file system", "a few raw bytes", "etcd's, with a random first MiB"])
def test_a_disk_with_anything_on_it_is_left_as_it_is(bare: Machine, tmp_path: Path, use: str) -> None:
    disk = a_disk(tmp_path, "used")
    USES[use](disk)
    before = contents(disk)
    bare.disks = {"nvme1n1": (disk, EBS)}
    bare.power_on()

    assert "/dev/nvme1n1 is not empty: not used" in refusal(bare)

    assert contents(disk) == before


def test_partitioned_disks_and_disks_of_another_size_or_kind_are_not_used(bare: Machine, tmp_path: Path) -> None:
    root = a_disk(tmp_path, "root")
    bare.disks = {
        "nvme0n1": (root, EBS),
        "nvme1n1": (a_disk(tmp_path, "other", 2 * GIB), EBS),
        "nvme2n1": (a_disk(tmp_path, "local"), LOCAL),
    }
    bare.power_on()
    shown = bare.folder / "disks" / "sys" / "nvme0n1" / "nvme0n1p1"
    shown.mkdir()
    (shown / "partition").write_text("1\n")

    errors = refusal(bare)

    assert "/dev/nvme1n1 has another size" in errors
    assert "found neither etcd's disk nor an empty one" in errors
    assert not any(label_of(disk) for disk, _ in bare.disks.values())


def test_two_empty_ebs_volumes_are_refused_as_ambiguous(bare: Machine, tmp_path: Path) -> None:
    bare.disks = {"nvme1n1": (a_disk(tmp_path, "a"), EBS), "nvme2n1": (a_disk(tmp_path, "b"), EBS)}
    bare.power_on()
    assert "several empty disks: /dev/nvme1n1 /dev/nvme2n1" in refusal(bare)
    assert not any(label_of(disk) for disk, _ in bare.disks.values())


def test_two_disks_with_our_label_are_refused_as_ambiguous(bare: Machine, tmp_path: Path) -> None:
    disks = [formatted(a_disk(tmp_path, name), "etcd-data") for name in "ab"]
    bare.disks = {"nvme1n1": (disks[0], EBS), "nvme2n1": (disks[1], EBS)}
    bare.power_on()
    assert "several disks have the label etcd-data" in refusal(bare)


def test_the_first_local_disk_is_chosen_and_is_found_by_its_label_after_a_reboot(bare: Machine, tmp_path: Path) -> None:
    first, second = a_disk(tmp_path, "first"), a_disk(tmp_path, "second")
    bare.disks = {"nvme1n1": (first, LOCAL), "nvme2n1": (second, LOCAL)}
    bare.power_on()
    assert chosen(bare, "instance-store") == "/dev/nvme1n1"
    assert (label_of(first), label_of(second)) == ("etcd-data", "")

    bare.cut_power()
    bare.disks = {"nvme1n1": (second, LOCAL), "nvme2n1": (first, LOCAL)}
    bare.power_on()
    assert chosen(bare, "instance-store") == "/dev/nvme2n1"
    assert not label_of(second)


@pytest.mark.parametrize(
    ("model", "settings"),
    [
        (EBS, {"data_volume": "ebs", "data_volume_gib": "1", "quota_mib": "256"}),
        (LOCAL, {"data_volume": "instance-store", "instance_type": "m7gd.medium"}),
    ],
    ids=["ebs", "instance-store"],
)
def test_etcd_lives_on_the_data_volume_and_a_reboot_keeps_it(
    instance: MachineInstance, tmp_path: Path, model: str, settings: dict[str, str]
) -> None:
    machine = instance.machine
    disk = a_disk(tmp_path, "data")
    machine.disks = {"nvme1n1": (disk, model)}
    instance.set_user_data(**settings)
    machine.power_on()
    etcd_serves(machine)
    mounted = machine.run("findmnt", "--noheadings", "--output", "SOURCE,FSTYPE", "/var/lib/etcd").stdout
    assert mounted.split() == ["/dev/nvme1n1", "ext4"]
    assert label_of(disk) == "etcd-data"
    assert machine.run("etcdctl", "put", "precious", "value").returncode == 0
    before = member_id(machine)
    instance.cloud.ssm = [STARTED]

    machine.cut_power()
    # Nothing of it was on the root.
    assert not list((machine.root / "var/lib/etcd").iterdir())
    machine.power_on()

    etcd_serves(machine)
    assert member_id(machine) == before
    assert machine.run("etcdctl", "get", "precious", "--print-value-only").stdout == "value\n"


def test_user_data_that_fits_only_when_compressed_starts_etcd(instance: MachineInstance, tmp_path: Path) -> None:
    machine = instance.machine
    disk = a_disk(tmp_path, "data")
    machine.disks = {"nvme1n1": (disk, EBS)}
    volume = {"data_volume": "ebs", "data_volume_gib": "1", "quota_mib": "256"}
    flags = f"--host-whitelist={'a' * 2000},127.0.0.1"
    assert "encoding: gz+b64" in instance.set_user_data(member_logs="true", etcd_flags=flags, **volume)

    machine.power_on()

    etcd_serves(machine)
    assert label_of(disk) == "etcd-data"


def test_a_wiped_local_disk_is_formatted_again_and_the_agent_refuses_to_start_without_data(
    instance: MachineInstance, tmp_path: Path
) -> None:
    machine = instance.machine
    machine.disks = {"nvme1n1": (a_disk(tmp_path, "data"), LOCAL)}
    instance.set_user_data(data_volume="instance-store", instance_type="m7gd.medium")
    machine.power_on()
    etcd_serves(machine)
    instance.cloud.ssm = [STARTED]

    # What a stop and a start do: another host, another disk.
    machine.cut_power()
    machine.disks = {"nvme1n1": (a_disk(tmp_path, "another"), LOCAL)}
    machine.power_on()

    eventually(lambda: "exit=16" in machine.journal("etcd.service"), "the agent's refusal")
    assert not machine.unit_is("etcd.service", "active")


def test_a_missing_disk_stops_etcd_and_not_the_boot(instance: MachineInstance) -> None:
    machine = instance.machine
    instance.set_user_data(data_volume="ebs", data_volume_gib="1", quota_mib="256")

    machine.power_on()

    eventually(
        lambda: "found neither etcd's disk nor an empty one" in machine.journal("etcd-data-volume.service"),
        "the script's error message",
    )
    assert machine.unit_is("multi-user.target", "active")
    assert machine.unit_is("etcd.service", "inactive")
    assert not instance.cloud.downloads()
