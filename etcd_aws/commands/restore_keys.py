"""Restores keys that were deleted or overwritten by mistake, from etcd's history or from the backups."""

from __future__ import annotations

from argparse import Namespace
from concurrent.futures import Future
from contextlib import suppress
from threading import Event, Thread

from boto3.session import Session

from etcd_aws_cluster.api.key_names import name_of_argument, readings, show
from etcd_aws_cluster.api.payloads import KeySelection, LostKeys, Selection

from ..client.backups import BackupClient
from ..client.repair import CompactedError, RepairClient, names
from ..client.retries import FAILED_CALL
from ..console import say
from ..errors import CommandError
from ..subcommand import AT, CLUSTER, WITHOUT_SNAPSHOT, YES, command, option, switch
from ..times import describe_selection, read_selection, show_time

_BEFORE = option(
    "--before",
    type=int,
    metavar="REVISION",
    help="the revision of the mistake, as etcd-aws history shows it",
)


@command(
    "restore-keys",
    "restore keys that were deleted or overwritten by mistake",
    CLUSTER,
    option("key", help="the key, such as /app/config"),
    switch("--prefix", "treat the key as a prefix"),
    _BEFORE._replace(one_of="time"),
    AT._replace(one_of="time"),
    switch("--only-deleted", "skip keys that exist now"),
    switch("--dry-run", "only show what would be written"),
    YES,
    WITHOUT_SNAPSHOT,
    examples=['orders /app/config --at "yesterday 17:00"', "orders /app/ --prefix --before 18302 --only-deleted"],
)
def restore_keys(session: Session, options: Namespace) -> None:
    if options.before is None and not options.at:
        raise CommandError("give --at TIME, or --before REVISION as etcd-aws history shows it")

    repair = RepairClient(
        session, options.cluster, ask=not options.yes, snapshot=not options.without_snapshot, clock=options.clock
    )
    # With --at, the revision 0 is a placeholder, which _find_lost_keys replaces.
    keys: KeySelection = {"prefix": name_of_argument(options.key), "before": options.before or 0}
    # Lambda functions up to release 0.3.0 reject these two arguments, so send them only if they are needed.
    if not options.prefix:
        keys["exact"] = True
    if options.only_deleted:
        keys["only_deleted"] = True

    lost, description = _find_lost_keys(repair, keys, options.at)
    _require_known_key(keys, lost, description)
    _restore(repair, keys, lost, description, is_dry_run=options.dry_run)


@command(
    "bring-back",
    "restore all keys under a prefix, using etcd's history",
    CLUSTER,
    option("prefix", help="the key prefix, such as /app/"),
    _BEFORE._replace(properties={**_BEFORE.properties, "required": True}),
    YES,
    WITHOUT_SNAPSHOT,
    examples=["orders /app/ --before 18302"],
    is_listed=False,
)
def bring_back(session: Session, options: Namespace) -> None:
    """Run the older, unlisted form of ``restore-keys --prefix``, which reads only etcd's history and no backups."""
    repair = RepairClient(
        session, options.cluster, ask=not options.yes, snapshot=not options.without_snapshot, clock=options.clock
    )
    keys: KeySelection = {"prefix": name_of_argument(options.prefix), "before": options.before}
    lost = repair.steps.lost(**keys)
    _restore(repair, keys, lost, f"the values from before revision {options.before}")


def _find_lost_keys(repair: RepairClient, keys: KeySelection, at: str | None) -> tuple[LostKeys, str]:
    """Find the earlier values in etcd's history, or else in the backups.

    This modifies ``keys``: it adds where the values were found, so that the later writes use the same values.
    ``keys["before"]`` is exclusive, so it is one more than the revision whose values are restored.

    Args:
        at: The argument of ``--at``: a time, a revision or a snapshot. Without it, ``keys["before"]`` is used.

    Returns:
        The keys that would be written, and a phrase for messages, such as "the values of revision 7".
    """
    backups = BackupClient(repair.session, repair.cluster, repair.clock)
    now = repair.clock.now()
    selection: Selection = read_selection(at, now) if at else {"revision": keys["before"] - 1}
    for line in describe_selection(at or "", selection, now):
        say(line)

    # Only the backups know which revision belongs to a time.
    point = None if "revision" in selection else backups.find(selection)
    if point:
        description = f"the values of {show_time(point.time, now)}"
        keys["before"] = point.revision + 1
        if point.cluster:
            keys["cluster"] = point.cluster
    else:
        description = f"the values of revision {selection['revision']}"
        keys["before"] = selection["revision"] + 1

    # Different clusters reuse revision numbers, so a backup's revision is of use only with the ID of its cluster.
    can_use_history = point is None or bool(point.cluster)
    if can_use_history:
        with suppress(CompactedError):
            return repair.steps.lost(**keys), description

    point = point or backups.find(selection)
    origin = f", which is from {point.origin}" if point.origin else ""
    say(f"etcd's history does not reach back that far. Reading {point.snapshot.name}{origin}.")
    if point.failed_verification:
        say(f"These backups failed verification, so check the restored values: {', '.join(point.failed_verification)}")
    snapshot = backups.assembled(point)  # includes the point's changes from continuous backup
    keys["snapshot"] = snapshot.as_payload()
    return repair.steps.lost(**keys), description


def _require_known_key(selection: KeySelection, lost: LostKeys, description: str) -> None:
    """Refuse a name that matches no key at the restore point and no current key. It is most likely a typo."""
    matched_at_restore_point = lost.get("existed") or lost["writes"]["count"] or lost["leased"]["count"]
    if matched_at_restore_point or lost["created"]["count"]:
        return

    name = selection["prefix"]
    if "existed" not in lost:  # functions up to 0.4.0 do not distinguish an unknown key from an unchanged one
        may_contain_escapes = len(readings(name)) > 1  # decoding the name gives a second, different key
        if may_contain_escapes:
            raise CommandError(
                f"nothing was changed: found nothing to restore for '{name}'. That name has escape sequences, "
                "which this stack's release is too old to understand. Deploy the current release"
            )
        say("This stack's release cannot tell an unchanged key from one that never existed, so check the spelling.")
        return

    problem = f"no key begins with '{name}'"
    remedy = "Check the spelling, or choose an earlier time"
    if selection.get("exact"):
        problem = f"there is no key '{name}'"
        remedy += ". To restore all keys that begin with this name, add --prefix"
    raise CommandError(
        f"nothing was changed: {problem}, neither now nor in the data to restore ({description}). {remedy}"
    )


def _restore(
    repair: RepairClient, keys: KeySelection, lost: LostKeys, description: str, *, is_dry_run: bool = False
) -> None:
    """Print what would be written. Unless this is a dry run, get a confirmation, store a snapshot, and write the keys.

    After an error the command can be run again.
    """
    if lost["leased"]["count"]:
        say(
            "These keys are not restored, because they have leases that only their owners can keep alive: "
            f"{names(lost['leased'])}"
        )
    if lost["created"]["count"]:
        say(f"These keys did not exist at the restore point, and are kept: {names(lost['created'])}")

    if not lost["writes"]["count"]:
        hint = " To restore all keys that begin with this name, add --prefix." if keys.get("exact") else ""
        say(f"No key needs to be restored to {description}. Nothing was changed.{hint}")
        return

    say(f"{repair.announcement} writes {description} to {names(lost['writes'])}")
    if lost["newer"]["count"]:
        say(
            "These keys have changed since the restore point, and will lose their current values: "
            f"{names(lost['newer'])}"
        )
    if is_dry_run:
        say("This was a dry run. Nothing was changed.")
        return

    if "snapshot" in keys:
        repair.require_snapshot_is_kept(keys["snapshot"])
    repair.consent.agree()
    repair.store_snapshot()
    _write_until_interrupted(_Writer(repair, keys, lost))


class _Writer:
    """Invokes the repair function until all keys are written, or ``stop`` is set.

    Attributes:
        written: How many keys the finished calls have written.
        continue_after: The key after which the next call continues, in hex. Empty at the start and at the end.
    """

    def __init__(self, repair: RepairClient, selection: KeySelection, lost_keys: LostKeys) -> None:
        self._repair = repair
        self._selection = selection
        self.lost_keys = lost_keys
        self.stop = Event()
        self.written = 0
        self.continue_after = ""

    def run(self) -> None:
        """Restore the keys in batches, and print the progress. Raise an error at the end if any key was too large."""
        caller = self._repair.session.client("sts").get_caller_identity()["Arn"]  # for the function's log
        preview_revision = self.lost_keys["revision"]  # keys that were written after the preview are left alone
        too_large_count = 0
        while not self.stop.is_set():
            step = self._repair.steps.bring_back(
                **self._selection, by=caller, revision=preview_revision, after=self.continue_after
            )
            self.written += step["written"]
            self.continue_after = step["next"]

            if step["changed"]["count"]:
                say(f"These keys were skipped, because somebody has just changed them: {names(step['changed'])}")
            too_large = step.get("too_large")
            if too_large and too_large["count"]:
                say(f"Too large for etcd's request size limit: {names(too_large)}")
                too_large_count += too_large["count"]

            say(f"{self.written} of {self.lost_keys['writes']['count']} keys are back.")
            if not self.continue_after:  # that was the last batch
                break

        if too_large_count and not self.stop.is_set():
            raise CommandError(
                f"{too_large_count} of the keys were too large to restore. Raise --max-request-bytes in "
                "etcd:etcd_flags, deploy, and run this command again"
            )


def _write_until_interrupted(writer: _Writer) -> None:
    """Write in a thread, so that Ctrl-C does not lose the running call's report of what it has written."""
    outcome: Future[None] = Future()

    def write() -> None:
        try:
            writer.run()
            outcome.set_result(None)
        except BaseException as error:  # noqa: BLE001 - the main thread raises it
            outcome.set_exception(error)

    try:
        Thread(target=write, daemon=True).start()
        outcome.result()
    except KeyboardInterrupt:
        writer.stop.set()
        _report_interruption(writer, outcome)
        raise
    except FAILED_CALL as error:  # the failed call may have written keys too
        raise CommandError(
            f"the outcome is unknown: {error}\nAt least {writer.written} of {writer.lost_keys['writes']['count']} "
            "keys were written. To see what is left, run the command again with --dry-run."
        ) from error


def _report_interruption(writer: _Writer, outcome: Future[None]) -> None:
    """After Ctrl-C, wait for the running call, and print how many keys were written. A second Ctrl-C ends the wait."""
    # Lambda functions up to release 0.4.0 do not send "existed", and each of their calls can write for much longer.
    is_old_stack = "existed" not in writer.lost_keys
    duration = "up to 13 minutes" if is_old_stack else "a few seconds"
    count = writer.lost_keys["writes"]["count"]

    try:
        say(f"Stopping. Waiting for the writes in progress, which takes {duration}.")
        outcome.result()
    except (KeyboardInterrupt, CommandError):
        say(
            f"At least {writer.written} of {count} keys were written, and the Lambda function may write more for "
            f"{duration}. To see what is left, run the command again with --dry-run."
        )
        return

    up_to = f", in key order up to {show(bytes.fromhex(writer.continue_after))}" if writer.continue_after else ""
    rest = " To restore the others, run the command again." if writer.written < count else ""
    say(f"Stopped. {writer.written} of {count} keys were written{up_to}.{rest}")
