"""Declares ``etcd-aws pin``."""

from argparse import Namespace
from datetime import UTC, datetime
from pathlib import Path

from boto3.session import Session

from ...subcommand import CLUSTER, command, option
lazy from .steps import pin_release


@command(
    "pin",
    "write etcd's newest patch release into the settings, for the next deployment",
    CLUSTER,
    option(
        "release",
        nargs="?",
        help="a minor version, or an exact release (default: the file's minor version). "
        "A minor version selects its newest patch that is at least a week old",
    ),
    option(
        "--settings",
        type=Path,
        metavar="FILE",
        help="the settings file (default: etcd.json, or cdk.json in this project's clone)",
    ),
    examples=["orders", "orders 3.7", "orders 3.7.5 --settings etcd.json"],
    needs_region=False,
)
def pin(_session: Session, options: Namespace) -> None:
    now = datetime.fromtimestamp(options.clock.now(), UTC)
    pin_release(options.cluster.strip(), options.release, settings_path=options.settings, now=now)
