"""Shows what has changed in etcd."""

from __future__ import annotations

import json
import os
import shlex
from argparse import ArgumentTypeError, Namespace
from collections.abc import Iterator, Sequence

from boto3.session import Session

from etcd_aws_cluster.api.key_names import name_of_argument
from etcd_aws_cluster.api.payloads import History, HistoryRow, Selection

from ..client.repair import RepairClient
from ..console import say
from ..errors import CommandError
from ..subcommand import AT, CLUSTER, OUTPUT, command, option
from ..times import describe_selection, read_selection, show_time

_LINES = 20


def _at_least_one(text: str) -> int:
    if not text.strip().isdecimal() or int(text) < 1:
        raise ArgumentTypeError(f"got {text!r}, expected a whole number of 1 or more")
    return int(text)


@command(
    "history",
    "show which keys were deleted, overwritten and created last, and when",
    CLUSTER,
    option("prefix", help="with which the keys begin, such as /app/"),
    option("--lines", type=_at_least_one, default=_LINES, metavar="N", help="how many changes to show (default: 20)"),
    AT,
    OUTPUT,
    aliases=["changes"],
    examples=["orders /app/", 'orders /app/ --at "yesterday 17:00"'],
)
def history(session: Session, options: Namespace) -> None:
    options.prefix = name_of_argument(options.prefix)
    selection = read_selection(options.at) if options.at else {}
    found = _search(RepairClient(session, options.cluster), options.prefix, options.lines, selection)
    if options.output == "json":
        say(json.dumps(found))
        return

    for line in describe_selection(options.at or "", selection):
        say(line)
    say("\n".join([*_table(found["changes"]), *_reach(options, found), "", *_how_to_restore(options, found)]))


def _search(repair: RepairClient, prefix: str, lines: int, selection: Selection) -> History:
    if not selection:  # functions up to 0.4.0 fail on the argument
        return repair.steps.changes(prefix=prefix, most=lines)
    try:
        return repair.steps.changes(prefix=prefix, most=lines, at=selection)
    except CommandError as error:
        if "unexpected keyword argument 'at'" not in str(error):
            raise
        raise CommandError(f"the stack of {repair.cluster} is too old for --at. Deploy the current release") from error


def _table(rows: Sequence[HistoryRow]) -> Iterator[str]:
    if not rows:
        return
    width = max(24, *(len(_revisions(row)) for row in rows))
    yield f"{'REVISION':<{width}}{'DELETED':>8}{'OVERWRITTEN':>13}{'CREATED':>9}  {'TIME (UTC)':<27}  EXAMPLES"
    for row in rows:
        counts = f"{row['deleted']:>8}{row['overwritten']:>13}{row['created']:>9}"
        yield f"{_revisions(row):<{width}}{counts}  {_when(row):<27}  {', '.join(row['examples'])}"
    yield ""


def _revisions(row: HistoryRow) -> str:
    return f"{row['first']}" if row["first"] == row["last"] else f"{row['first']} to {row['last']}"


def _reach(options: Namespace, found: History) -> Iterator[str]:
    """Yield how far back the search has looked, and how to continue it."""
    since = f"revision {found.get('searched_after')}"
    if time := found.get("searched_since"):
        since = show_time(time)

    if "searched_after" not in found:
        if not found["changes"]:
            yield f"Found no change to keys that begin with '{options.prefix}'."
        yield "This stack searches only since the cluster's last start or restore. Deploy the current release for more."
    elif found["changes"]:
        yield f"Searched back to {since}."
    else:
        up_to = f", up to {options.at}" if options.at else ""
        yield f"Keys that begin with '{options.prefix}': found no change since {since}{up_to}."
    yield from found.get("notes", ())

    if continue_at := found.get("continue_at"):
        lines = [] if options.lines == _LINES else ["--lines", str(options.lines)]
        yield "To search further back:"
        yield _command("history", options, [*lines, "--at", continue_at])
    elif "continue_at" in found:
        yield "There is no earlier backup that can be searched."


def _how_to_restore(options: Namespace, found: History) -> Iterator[str]:
    if found.get("is_discarded"):
        yield "A later cluster has used these revisions again. To restore keys, give a time before their change:"
        yield _command("restore-keys", options, ["--prefix", "--at", "TIME"])
    else:
        yield f"etcd's history begins with revision {found['oldest']}. To restore what was there before a change:"
        yield _command("restore-keys", options, ["--prefix", "--before", "REVISION"])


def _command(name: str, options: Namespace, flags: Sequence[str]) -> str:
    """Return a command for the same keys of the same cluster, as a shell needs it."""
    flags = list(flags)
    if options.region and options.region != os.environ.get("AWS_REGION"):
        flags += ["--region", options.region]
    if options.profile:
        flags += ["--profile", options.profile]

    if options.prefix.startswith("-"):
        return shlex.join(["etcd-aws", name, *flags, "--", options.cluster, options.prefix])
    return shlex.join(["etcd-aws", name, options.cluster, options.prefix, *flags])


def _when(row: HistoryRow) -> str:
    """Return between which two backups a change was made."""
    since, until = (time[5:19].replace("T", " ") if time else "" for time in (row.get("since"), row.get("until")))
    if since and until:
        return f"{since} to {until.removeprefix(since[:6])}"
    return f"after {since}" if since else f"before {until}" if until else "?"
