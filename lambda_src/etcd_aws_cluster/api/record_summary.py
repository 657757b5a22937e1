"""A read-only summary of the controller's record, for the command and the CDK app. ``core/record.py`` has the rest."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Self

from .restore import RestoreProgress


@dataclass(frozen=True, slots=True, kw_only=True)
class RecordSummary:
    """The main fields of a record that any release may have written (docs/contributing/formats.md).

    Attributes:
        state: ``new``, ``restoring``, ``existing`` or ``retired``.
        formed_generation: The last generation that has formed a cluster. 0 if none has, or if that is unknown.
        instances: The instances of the members.
        next_snapshot: The key and the version of the snapshot that the next cluster starts with. None if there is none.
        restored_at: If the cluster's data was restored, the time of the restore request or of the final snapshot.
        saving: The number of the current attempt to take a final snapshot. 0 if there is none.
        previous_version: The version of the parameter that the writer had read before it wrote this record.
    """

    state: str
    generation: int
    formed_generation: int
    group_arn: str
    instances: frozenset[str] = frozenset()
    next_snapshot: tuple[str, str] | None = None
    restored_at: int = 0
    saving: int = 0
    restore_progress: RestoreProgress | None = None
    previous_version: int | None = None

    @property
    def has_cluster(self) -> bool:
        """Whether a cluster has formed and has not ended. It may have lost its quorum."""
        return self.state == "existing"

    @property
    def is_retired(self) -> bool:
        """Whether the last generation has ended, and the next one has not begun."""
        return self.state == "retired"

    @property
    def is_forming(self) -> bool:
        """Whether instances are trying to form a cluster."""
        return self.state in {"new", "restoring"}

    @classmethod
    def from_json(cls, text: str) -> Self:
        """Read the record.

        Raises:
            ValueError: The string is not a valid record.
        """
        try:
            record = json.loads(text)
            generation = int(record["generation"])
            has_formed = record["cluster_id"] is not None
            formed_generation = generation if has_formed else int(record.get("last_formed", 0))

            snapshot = record.get("snapshot")  # the next cluster starts with this snapshot
            next_snapshot = (snapshot["key"], snapshot["version"]) if snapshot else None
            return cls(
                state=str(record["state"]),
                generation=generation,
                formed_generation=formed_generation,
                group_arn=str(record["group_arn"]),
                instances=frozenset(member["instance"] for member in record["members"] if member["instance"]),
                next_snapshot=next_snapshot,
                restored_at=int(record.get("restored_at", 0)),
                saving=int(record.get("saving", 0)),  # the current attempt at a final snapshot, or 0
                restore_progress=RestoreProgress.from_record(record),
                previous_version=record.get("previous_version"),
            )
        except (KeyError, TypeError, AttributeError, OverflowError, RecursionError) as error:
            raise ValueError(f"the record has a missing or invalid field: {error!r}") from error
