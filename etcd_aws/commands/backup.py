"""``etcd-aws backup``."""

from __future__ import annotations

import json
import sys
from argparse import Namespace
from pathlib import Path

from boto3.session import Session

from etcd_aws_cluster.api.snapshots import REPLACED

from ..client.backups import BackupClient, Snapshot, as_table
from ..client.transfer import Transfers
from ..console import say
from ..errors import CommandError
from ..subcommand import AT, CLUSTER, OUTPUT, command, option, switch
from ..times import describe_selection, read_selection, show_time


@command(
    "backup",
    "take a snapshot now, download one, or list the snapshots that are kept",
    CLUSTER,
    OUTPUT,
    switch("--list", "list the snapshots, and take none")._replace(one_of="action"),
    option("--out", type=Path, metavar="FILE", help="download the snapshot into a new file")._replace(one_of="action"),
    AT,
    examples=["orders", "orders --list", "orders --out orders.db", "orders --out orders.db --at 03:14"],
)
def backup(session: Session, options: Namespace) -> None:
    backups = BackupClient(session, options.cluster)
    if options.out:
        found = [_export(session, options)]
    elif options.at:
        raise CommandError("--at needs --out: it chooses what to download")
    else:
        found = backups.list() if options.list else [_take(backups)]
    say(json.dumps([each._asdict() for each in found]) if options.output == "json" else as_table(found))


def _take(backups: BackupClient) -> Snapshot:
    snapshot = backups.take()
    if snapshot.key == REPLACED:
        say(
            "The members have different data, so this snapshot may be corrupt. It is restored only if you name it.\n"
            "For the remedy: etcd-aws explain Corrupt",
            file=sys.stderr,
        )
    return snapshot


def _export(session: Session, options: Namespace) -> Snapshot:
    backups, path = BackupClient(session, options.cluster), options.out.expanduser()
    if path.exists() or not path.parent.is_dir():
        raise CommandError(f"--out: got {path}, expected a new file in a folder that exists")
    if options.at:
        wanted = read_selection(options.at)
        say(" ".join(describe_selection(options.at, wanted)), file=sys.stderr)
        point = backups.find(wanted)
        suspects = [f"These failed verification: {', '.join(point.suspects)}"] * bool(point.suspects)
        say("\n".join([f"The data is that of {show_time(point.time)}.", *point.notes, *suspects]), file=sys.stderr)
        snapshot, shown = backups.assembled(point), point.time
    else:
        snapshot = _take(backups)
        shown = snapshot.time
    Transfers(session, options.cluster).export(snapshot, path)
    return snapshot._replace(time=shown)
