"""How long a person waits for CDK and for each command (docs/contributing/benchmarks.md#what-a-person-waits-for)."""

import argparse
import json
import shlex
import sys
import tempfile
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

from benchmarks.deployed import Deployed
from benchmarks.results import Results
from benchmarks.shell import BOTO3, ETCD_AWS, Shell
from etcd_aws_cluster.api.names import status_name
from etcd_aws_cluster.api.snapshots import DAILY, HOURLY, MANUAL
from lab import Lab
from lab.kv import Kv
from lab.paths import CACHE, ROOT
from lab.settings import OPERATOR_ROLE
from lab.setup import cdk_command
from tests.contract.gateway import b64

_OURS, _FLOOR, _RATIO = "processor time, s", "floor, s", "ratio"
_ROUNDS: Final = 5
_VPC_APP: Final = """
import aws_cdk
from aws_cdk import aws_ec2
app = aws_cdk.App()
aws_ec2.Vpc(aws_cdk.Stack(app, "Floor"), "Vpc")
app.synth()
"""
_LARGE_KEYS: Final = 100_000
_KEYS_PER_TRANSACTION: Final = 100
_TEN_YEARS: Final = {DAILY: 3650, MANUAL: 520, HOURLY: 3 * 24 * 60}
"""The versions of each kind: a daily one, a manual one each week, and one for each minute of the last three days."""
_COMMANDS: Final = (
    "explain QuorumLost",
    "completion bash",
    "init other --test --yes --admin-role lab-operator",
    "copy-template etcd --reader lab-operator",
    "status etcd",
    "list",
    "plan etcd",
    "logs etcd",
    "backup etcd",
    "backup etcd --list",
    "backup etcd --out snapshot.db",
    "history etcd /app/",
    "restore-keys etcd /app/ --prefix --before {mistake} --yes",
    "pause etcd --for 10m --reason benchmark",
    "resume etcd",
    "enable etcd",
    "free-space etcd --yes",
    "restore etcd --yes",
    "refresh etcd --yes",
    "stop etcd --yes",
    "start etcd",
    "discard etcd --yes",
    "destroy etcd --yes",
)


def measure_targets(lab: Lab, folder: Path) -> str:
    """Return the table of the everyday commands beside their floors."""
    flags = json.loads((ROOT / "cdk.json").read_bytes())["context"]
    for name, app in {"ours": ROOT / "app.py", "floor": folder / "floor" / "app.py"}.items():
        (folder / name).mkdir()
        config = {"app": shlex.join([sys.executable, str(app)]), "notices": False, "context": flags}
        (folder / name / "cdk.json").write_text(json.dumps(config), "utf-8")
    (folder / "floor" / "app.py").write_text(_VPC_APP, "utf-8")
    (folder / "ours" / "etcd.json").write_text("{}", "utf-8")

    synth = [*cdk_command(), "synth", "--quiet"]
    rows: Mapping[str, tuple[Sequence[str], Sequence[str]]] = {
        "`cdk synth`": (synth, synth),
        "`etcd-aws template`": (
            [*ETCD_AWS, "template", "other", "--settings", "etcd.json"],
            [sys.executable, "app.py"],
        ),
        "`etcd-aws status`": ([*ETCD_AWS, "status", "etcd"], BOTO3),
        "`etcd-aws list`": ([*ETCD_AWS, "list"], BOTO3),
    }
    shell = Shell(lab, folder)
    results = Results(_OURS, _FLOOR, _RATIO)
    for number in range(_ROUNDS + 1):
        for row, (command, floor_command) in rows.items():
            ours_s = shell.run(command, "ours").processor_s
            floor_s = shell.run(floor_command, "floor").processor_s
            if number:  # the first round builds the code
                for column, value in ((_OURS, ours_s), (_FLOOR, floor_s), (_RATIO, ours_s / floor_s)):
                    results.add(row, column, value)
    return f"{results.table()}\n\nSerial calls inside the status function: {_serial_calls(lab, shell)}"


def _serial_calls(lab: Lab, shell: Shell) -> int:
    function = lab.client("lambda").get_function_configuration(FunctionName=status_name("etcd"))
    keys = lab.client("sts").assume_role(RoleArn=function["Role"], RoleSessionName="status")["Credentials"]
    variables = {
        **function["Environment"]["Variables"],
        "AWS_ACCESS_KEY_ID": keys["AccessKeyId"],
        "AWS_SECRET_ACCESS_KEY": keys["SecretAccessKey"],
        "AWS_SESSION_TOKEN": keys["SessionToken"],
        "PYTHONPATH": str(ROOT),
    }
    return int(shell.run([sys.executable, "-m", "benchmarks.serial_calls"], variables=variables).output.split()[-1])


def add_old_snapshots(lab: Lab) -> None:
    """Fill the bucket with copies of a small snapshot. The lab cannot give them earlier times."""
    lab.etcd_aws("backup")
    s3 = lab.client("s3", role_arn=f"arn:aws:iam::{lab.state.account}:role/{OPERATOR_ROLE}")
    bucket = lab.backup_bucket()
    snapshot = s3.get_object(Bucket=bucket, Key=MANUAL)
    content = snapshot["Body"].read()

    backup_role = lab.client("lambda").get_function_configuration(FunctionName="etcd-backup-etcd")["Role"]
    writer = lab.client("s3", role_arn=backup_role)
    keys = [key for key, count in _TEN_YEARS.items() for _ in range(count)]
    with ThreadPoolExecutor(4) as pool:
        list(
            pool.map(
                lambda key: writer.put_object(Bucket=bucket, Key=key, Body=content, Metadata=snapshot["Metadata"]), keys
            )
        )


def write_and_delete(lab: Lab, key_count: int) -> int:
    """Write keys of 100 bytes, delete a tenth of them with one request, and return the revision of that request."""
    url = lab.client_urls()[0]
    with Kv(lab.tls) as kv:
        for first in range(0, key_count, _KEYS_PER_TRANSACTION):
            numbers = range(first, first + _KEYS_PER_TRANSACTION)
            puts = [{"key": b64(b"/app/%d/%d" % (number % 10, number)), "value": b64(bytes(100))} for number in numbers]
            kv.post(url, "/v3/kv/txn", {"success": [{"request_put": put} for put in puts]})
        response = kv.post(url, "/v3/kv/deleterange", {"key": b64(b"/app/0/"), "range_end": b64(b"/app/00")})
    return int(response["header"]["revision"])


def measure_commands(lab: Lab, folder: Path, results: Results, size: str) -> None:
    """Time each command once, and so delete the cluster."""
    if size == "large":
        add_old_snapshots(lab)
    mistake = write_and_delete(lab, _LARGE_KEYS if size == "large" else _KEYS_PER_TRANSACTION)
    lab.etcd_aws("backup")

    shell = Shell(lab, folder)
    for command in _COMMANDS:
        arguments = command.format(mistake=mistake).split()
        cost = shell.run([*ETCD_AWS, *arguments])
        row = " ".join([arguments[0], *(flag for flag in arguments if flag in {"--list", "--out"})])
        results.add(f"`{row}`", f"{size}: elapsed, s", cost.elapsed_s)
        results.add(f"`{row}`", f"{size}: processor, s", cost.processor_s)


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=("targets", "small", "large"), help="run only this part")
    only = parser.parse_args().only

    commands = Results(*(f"{size}: {kind}, s" for size in ("small", "large") for kind in ("elapsed", "processor")))
    for part in [only] if only else ("targets", "small", "large"):
        with tempfile.TemporaryDirectory(prefix="bench-", dir=CACHE) as name, Lab(Path(name, "lab")) as lab:
            lab.hold_backup_schedules()
            deployed = Deployed(lab)
            deployed.deploy({"etcd:backup_retention_days": "3650", "etcd:deletion_protection": "false"})
            deployed.settle()
            if part == "targets":
                print(f"{measure_targets(lab, Path(name))}\n", flush=True)
            else:
                measure_commands(lab, Path(name), commands, part)
    print(commands.table())


if __name__ == "__main__":
    main()
