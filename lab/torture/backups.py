"""Calls the backup function during a seed, and remembers which backups exist."""

import contextlib
import itertools
import json
import math
import time
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from botocore.exceptions import BotoCoreError, ClientError

from etcd_aws_cluster.api.names import backup_name
from lab.paths import LabError

if TYPE_CHECKING:
    import threading
    from collections.abc import Callable, Iterator

    from lab import Lab

_CHANGES_EACH_S: Final = 2.0
_SELDOM_S: Final = 20.0
_RUNS_FOR_A_VERIFICATION: Final = 3


class Backup(NamedTuple):
    """A call that has stored all writes that were acknowledged before it began. Times are epoch seconds."""

    began: float
    ended: float


def disable_continuous_schedules(lab: Lab) -> None:
    """Leave it to each seed whether changes are stored and verified."""
    events = lab.client("events")
    for rule in events.list_rules()["Rules"]:
        targets = events.list_targets_by_rule(Rule=rule["Name"])["Targets"]
        if any(json.loads(each.get("Input", "{}")).keys() & {"changes", "prove"} for each in targets):
            events.disable_rule(Name=rule["Name"])


class Backups:
    """The backups of one seed.

    Attributes:
        verified: how many snapshots have passed their verification.
    """

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._stored: list[Backup] = []
        self._interval_s = _CHANGES_EACH_S
        self.verified = 0

    def delete_all(self) -> None:
        """Delete the snapshots and changes of earlier seeds, so that this seed cannot restore or verify them."""
        s3 = self._lab.client("s3")
        for bucket in (each["Name"] for each in s3.list_buckets()["Buckets"] if "backups" in each["Name"]):
            for page in list(s3.get_paginator("list_object_versions").paginate(Bucket=bucket)):
                for each in page.get("Versions", []):
                    s3.delete_object(Bucket=bucket, Key=each["Key"], VersionId=each["VersionId"])

    def take_snapshot(self) -> dict[str, Any]:
        """Take a snapshot as ``etcd-aws backup`` does. Return its ``time``, and the URL of its ``member``.

        Raises:
            LabError: none was taken.
        """
        return self._store("bytes", take="manual")

    def store_changes(self) -> None:
        """Send the event that continuous backup gets each minute.

        Raises:
            LabError: the stored changes do not continue a snapshot.
        """
        self._store("stored", changes=True, has_nat=False, list=True)

    def newest_before(self, moment: float) -> float:
        """The time of the newest backup that was complete at a moment, in whole epoch seconds."""
        return max((math.floor(each.began) for each in self._stored if each.ended <= moment), default=-math.inf)

    def run_until(self, ended: threading.Event) -> None:
        """Store the changes every few seconds. Less often, verify the new snapshots and take another one."""
        steps: tuple[Callable[[], object], ...] = (self.store_changes, self._verify, self.take_snapshot)
        for number in itertools.count(1):
            began = time.monotonic()
            while time.monotonic() - began < self._interval_s:
                if ended.wait(_CHANGES_EACH_S):
                    return
            for step in steps[:1] if number % _RUNS_FOR_A_VERIFICATION else steps:
                with contextlib.suppress(LabError, ClientError, BotoCoreError):  # a fault; the next run comes soon
                    step()

    @contextlib.contextmanager
    def seldom(self) -> Iterator[None]:
        """Let :meth:`run_until` spare the processor inside the ``with`` block."""
        self._interval_s = _SELDOM_S
        try:
            yield
        finally:
            self._interval_s = _CHANGES_EACH_S

    def verify_new_snapshot(self, write: Callable[[], object], *, had_corruption: bool) -> None:
        """Show that verification works on the healed cluster: without this, it could pass by comparing nothing.

        Args:
            had_corruption: a failed verification shows it too. No later snapshot passes until the key is written
                again, because the function cannot know which of two snapshots was the corrupt one.

        Raises:
            LabError: a step failed, or no snapshot was verified.
        """
        with contextlib.suppress(LabError):  # after a gap, this run only takes the snapshot that begins a new chain
            self.store_changes()
        self.take_snapshot()
        self.store_changes()
        self._verify()
        write()
        self.take_snapshot()
        self.store_changes()
        report = self._verify()
        has_found_corruption = had_corruption and report["doubts"] > 0
        if not report["proven"] and not has_found_corruption:
            raise LabError("continuous backup did not verify a snapshot of the healed cluster")

    def _verify(self) -> dict[str, Any]:
        report = self._invoke(prove=True, list=True)
        self.verified += report["proven"]
        return report

    def _store(self, success: str, **event: object) -> dict[str, Any]:
        began, answer = time.time(), self._invoke(**event)
        if not answer[success]:
            raise LabError(f"the backup function answered {event} with {answer}")
        self._stored.append(Backup(began, time.time()))
        return answer

    def _invoke(self, **event: object) -> dict[str, Any]:
        name = backup_name(self._lab.state.cluster)
        answer = self._lab.client("lambda", tries=1).invoke(FunctionName=name, Payload=json.dumps(event))
        result: dict[str, Any] = json.loads(answer["Payload"].read())
        if "FunctionError" in answer:
            raise LabError(f"the backup function failed at {event}: {result}")
        return result
