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

_DEFAULT_LINES = 20


def _at_least_one(text: str) -> int:
    if not text.strip().isdecimal() or int(text) < 1:
        raise ArgumentTypeError(f"got {text!r}, expected a whole number of 1 or more")
    return int(text)


@command(
    "history",
    "show which keys were recently deleted, overwritten or created, and when",
    CLUSTER,
    option("prefix", help="the key prefix, such as /app/"),
    option(
        "--lines",
        type=_at_least_one,
        default=_DEFAULT_LINES,
        metavar="N",
        help="how many changes to show (default: 20)",
    ),
    AT,
    OUTPUT,
    aliases=["changes"],
    examples=["orders /app/", 'orders /app/ --at "yesterday 17:00"'],
)
def history(session: Session, options: Namespace) -> None:
    options.prefix = name_of_argument(options.prefix)  # escapes bytes that are not valid UTF-8
    now = options.clock.now()
    selection = read_selection(options.at, now) if options.at else {}
    repair = RepairClient(session, options.cluster, clock=options.clock)
    result = _search(repair, options.prefix, options.lines, selection)

    if options.output == "json":
        say(json.dumps(result))
        return

    for line in describe_selection(options.at or "", selection, now):
        say(line)
    lines = [*_table(result["changes"]), *_search_extent(options, result), "", *_restore_instructions(options, result)]
    say("\n".join(lines))


def _search(repair: RepairClient, prefix: str, max_changes: int, selection: Selection) -> History:
    """Return the newest changes to keys with a prefix, up to the point that ``--at`` has selected, if any."""
    if not selection:  # omit "at", because the repair function of a stack up to 0.4.0 fails on that argument
        return repair.steps.changes(prefix=prefix, most=max_changes)
    try:
        return repair.steps.changes(prefix=prefix, most=max_changes, at=selection)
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
        yield f"{_revisions(row):<{width}}{counts}  {_time_range(row):<27}  {', '.join(row['examples'])}"
    yield ""


def _revisions(row: HistoryRow) -> str:
    return f"{row['first']}" if row["first"] == row["last"] else f"{row['first']} to {row['last']}"


def _search_extent(options: Namespace, result: History) -> Iterator[str]:
    """Yield how far back the search has looked, and how to continue it."""
    # Show where the search has ended as a time if that is known, and otherwise as a revision.
    since = f"revision {result.get('searched_after')}"
    if time := result.get("searched_since"):
        since = show_time(time, options.clock.now())

    if "searched_after" not in result:  # an old stack
        if not result["changes"]:
            yield f"Found no change to keys that begin with '{options.prefix}'."
        yield (
            "This stack's release can search only back to the cluster's last start or restore. To search "
            "further back, deploy the current release."
        )
    elif result["changes"]:
        yield f"Searched back to {since}."
    else:
        up_to = f", up to {options.at}" if options.at else ""
        yield f"Found no change to keys that begin with '{options.prefix}' since {since}{up_to}."
    yield from result.get("notes", ())

    if continue_at := result.get("continue_at"):
        lines_option = [] if options.lines == _DEFAULT_LINES else ["--lines", str(options.lines)]
        yield "To search further back:"
        yield _command_line("history", options, [*lines_option, "--at", continue_at])
    elif "continue_at" in result:  # it is None, whereas an old stack omits the key
        yield "There is no earlier backup that can be searched."


def _restore_instructions(options: Namespace, result: History) -> Iterator[str]:
    if result.get("is_discarded"):
        yield (
            "These changes were made before the cluster's data was discarded, so their revision numbers no "
            "longer identify them. To restore keys, give a time before the change:"
        )
        yield _command_line("restore-keys", options, ["--prefix", "--at", "TIME"])
    else:
        yield (
            f"The oldest revision that etcd still has is {result['oldest']}. To restore the values from before a "
            "change, give that change's revision:"
        )
        yield _command_line("restore-keys", options, ["--prefix", "--before", "REVISION"])


def _command_line(name: str, options: Namespace, flags: Sequence[str]) -> str:
    """Return an etcd-aws command line for the same cluster and prefix, quoted for a shell."""
    flags = list(flags)
    if options.region and options.region != os.environ.get("AWS_REGION"):
        flags += ["--region", options.region]
    if options.profile:
        flags += ["--profile", options.profile]

    if options.prefix.startswith("-"):  # without --, the prefix would be read as an option
        return shlex.join(["etcd-aws", name, *flags, "--", options.cluster, options.prefix])
    return shlex.join(["etcd-aws", name, options.cluster, options.prefix, *flags])


def _time_range(row: HistoryRow) -> str:
    """Return when a change was made. Only the times of the backups before and after it are known."""
    since = _short_time(row.get("since"))
    until = _short_time(row.get("until"))
    if since and until:
        day = since[: len("12-17 ")]
        return f"{since} to {until.removeprefix(day)}"
    if since:
        return f"after {since}"
    if until:
        return f"before {until}"
    return "?"


def _short_time(timestamp: str | None) -> str | None:
    """Shorten 2026-12-17T03:00:07+00:00 to 12-17 03:00:07."""
    return timestamp[5:19].replace("T", " ") if timestamp else None
