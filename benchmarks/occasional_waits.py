"""How long the occasional commands take beside their floors (docs/contributing/benchmarks.md#occasional-commands)."""

import argparse
import os
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from benchmarks.backups import fill
from benchmarks.results import Results
from benchmarks.shell import BOTO3, ETCD_AWS, Shell
from etcd_aws.release_page import SERVER_VARIABLE
from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED
from etcd_aws_cluster.api.parameters import Parameter, overwrite
from etcd_aws_cluster.api.snapshots import BUCKET_TAG, FINAL
from lab import Lab
from lab.old_group import old_group
from lab.paths import CACHE, ROOT
from lab.settings import PRODUCTION
from tests.support.lab_harness import SETTLE_S, networks
from tests.support.release_server import release_server

_OURS, _FLOOR, _RATIO, _CALLS = "ours, s", "floor, s", "ratio", "serial calls"
_KEYS_PER_MEGABYTE: Final = 2
_MINOR: Final = ".".join(RECOMMENDED.split(".")[:2])
_GROUP_CLIENTS: Final = "import boto3; [boto3.client(name) for name in ('autoscaling', 'ec2', 'iam', 'ssm')]"
_NEW_KEY: Final = "openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a -keyout floor.key"


class Row(NamedTuple):
    """A command, and the programs that together are its floor.

    Attributes:
        prepare: Runs before each measurement, so that the command has work to do.
    """

    command: str
    floor: Sequence[Sequence[str]]
    prepare: Callable[[], object] = lambda: None


def measure_row(
    shell: Shell, results: Results, name: str, row: Row, *, rounds: int, variables: Mapping[str, str]
) -> None:
    """Count a command's calls, which also fills the caches, and then compare its processor time with its floor."""
    arguments = row.command.split()
    row.prepare()
    counted = shell.run([sys.executable, "-m", "benchmarks.serial_calls", *arguments], variables=variables)
    results.add(name, _CALLS, int(counted.output.split()[-1]))

    for _ in range(rounds):
        row.prepare()
        ours_s = shell.run([*ETCD_AWS, *arguments], variables=variables).processor_s
        _add(results, name, ours_s, floor_s=sum(shell.run(program).processor_s for program in row.floor))


def measure_commands(lab: Lab, folder: Path, results: Results, rounds: int) -> None:
    """Measure the commands whose time does not depend on the data."""
    old_group(lab.client, name="legacy", size=1, cidr=str(networks(lab)[1]))
    rows = {
        "`status` on a first day": Row("status etcd", [BOTO3]),
        "`status` with an earlier bucket": Row("status etcd", [BOTO3], lambda: _add_earlier_bucket(lab)),
        "`pin`": Row(
            "pin etcd --settings etcd.json",
            [BOTO3],
            lambda: (folder / "etcd.json").write_text(f'{{"etcd_version": "{_MINOR}"}}', "utf-8"),
        ),
        "`certificate`": Row(
            "certificate etcd --out pki", [BOTO3, _NEW_KEY.split()], lambda: _delete_files(folder / "pki")
        ),
        "`check-group`": Row("check-group legacy", [[sys.executable, "-c", _GROUP_CLIENTS]]),
        "`repair-record`": Row(
            "repair-record etcd --yes", [BOTO3], lambda: overwrite(lab.ssm, Parameter.RECORD.of("etcd"), "damaged")
        ),
    }

    with release_server() as github:
        github.publish(f"{_MINOR}.99")
        variables = {SERVER_VARIABLE: github.url, "PYTHONPATH": str(ROOT)}
        for name, row in rows.items():
            measure_row(Shell(lab, folder), results, name, row, rounds=rounds, variables=variables)


def measure_named_snapshot(lab: Lab, folder: Path, results: Results, megabytes: int) -> None:
    """Compare the elapsed times of a snapshot with and without a name. The function and S3 do the work."""
    fill(lab.client_urls(), megabytes * _KEYS_PER_MEGABYTE, lab.tls)
    os.sync()  # or the first measurement pays for these writes

    shell = Shell(lab, folder)
    shell.run([*ETCD_AWS, "backup", "etcd", "--list"])  # starts the function
    floor_s = shell.run([*ETCD_AWS, "backup", "etcd"]).elapsed_s
    ours_s = shell.run([*ETCD_AWS, "backup", "etcd", "--name", "golden"]).elapsed_s
    _add(results, f"`backup --name` with {megabytes:,} MB, elapsed", ours_s, floor_s)


def _add(results: Results, name: str, ours_s: float, floor_s: float) -> None:
    for column, value in ((_OURS, ours_s), (_FLOOR, floor_s), (_RATIO, ours_s / floor_s)):
        results.add(name, column, value)


def _add_earlier_bucket(lab: Lab) -> None:
    s3 = lab.client("s3")
    s3.create_bucket(Bucket="earlier")
    s3.put_bucket_tagging(Bucket="earlier", Tagging={"TagSet": [{"Key": BUCKET_TAG, "Value": "etcd"}]})
    s3.put_object(Bucket="earlier", Key=FINAL, Body=b"")


def _delete_files(folder: Path) -> None:
    for path in folder.glob("*.*"):
        path.unlink()


def deploy(lab: Lab) -> None:
    """Deploy a cluster of one member, and leave the processors to the measurements."""
    lab.hold_backup_schedules()
    lab.deploy({**PRODUCTION, "etcd:size": "1", "etcd:quota_mib": "4096", "etcd:vpc_cidr": str(networks(lab)[0])})
    lab.wait_for(lambda: lab.run_now(SETTLE_S)["decision"] == "Settled", SETTLE_S, "the cluster to settle")
    lab.etcd_aws("backup")


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5, help="how often to run each command but backup")
    parser.add_argument("--megabytes", type=int, default=1000, help="the size of the named snapshot")
    options = parser.parse_args()

    results = Results(_OURS, _FLOOR, _RATIO, _CALLS)
    with tempfile.TemporaryDirectory(prefix="bench-", dir=CACHE) as name, Lab(Path(name, "lab")) as lab:
        deploy(lab)
        measure_commands(lab, Path(name), results, options.rounds)
        measure_named_snapshot(lab, Path(name), results, options.megabytes)
    print(results.table())


if __name__ == "__main__":
    main()
