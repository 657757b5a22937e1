"""The named snapshots of one cluster in its bucket. ``api.named_snapshots`` has the rules."""

from collections.abc import Mapping, Sequence
from typing import Any

from ..api.named_snapshots import (
    EARLIER_NAMES,
    EarlierName,
    earlier_names,
    named_key,
    named_prefix,
    used_keys,
    with_name,
)
from ..api.payloads import Snapshot
from ..api.snapshots import MANUAL, NAME, name_of
from ..aws.errors import aws_call
from ..core.errors import ClusterError, SnapshotError
from .snapshots import SnapshotBucket, snapshots_in

_MAX_SERIAL_READS = 10
"""``EARLIER_NAMES`` is usually on the newest manual snapshot. In a shared bucket, others may follow it."""


class NamedSnapshots:
    """Finds and stores the snapshots that have a name."""

    def __init__(self, backups: SnapshotBucket) -> None:
        self._backups = backups

    def find(self, name: str) -> Sequence[Snapshot]:
        """Return the cluster's snapshots that have this name."""
        pages = self._list_versions(name)
        snapshots = [*snapshots_in(pages), *self._manual_snapshots_to_search()]
        return with_name(name, snapshots, used_keys(pages), self._backups.own_metadata)

    def add(self, snapshot: Snapshot, name: str) -> Snapshot:
        """Give a name to a manual snapshot that has just been stored, and return its copy.

        Raises:
            SnapshotError: Another snapshot has the name, or S3 has failed.
        """
        failure = f"{name_of(snapshot)} is stored, but without a name"
        try:
            existing = self.find(name)
            if not existing:
                return self.keep(snapshot, name)
        except ClusterError as error:
            raise SnapshotError(f"{failure}, so it will expire: {error}") from error

        raise SnapshotError(
            f"{failure}, because the snapshot of {existing[0]['time']} is named {name}. Choose another name, or delete "
            f"that snapshot: etcd-aws backup {self._backups.owner.cluster} --delete {name}"
        )

    def keep(self, snapshot: Snapshot, name: str) -> Snapshot:
        """Store a manual snapshot again under a name, where it never expires."""
        return self._backups.store_again(snapshot, named_key(self._backups.owner.name, name, snapshot), {NAME: name})

    def earlier(self) -> Sequence[EarlierName]:
        """Return the names from 0.20.0, until a manual snapshot reports that all of them have been copied."""
        return earlier_names(self._manual_snapshots_to_search(), self._backups.own_metadata)

    def uncopied(self, names: Sequence[EarlierName]) -> Sequence[EarlierName]:
        """Return the names whose snapshots have never had a copy."""
        keys = used_keys(self._list_versions()) if names else set()
        return [earlier for earlier in names if earlier.key not in keys]

    def _manual_snapshots_to_search(self) -> Sequence[Snapshot]:
        """Return the snapshots that may have an earlier name: those after the last one with ``EARLIER_NAMES``."""
        snapshots = self._backups.list_keys([MANUAL])
        for index, snapshot in enumerate(snapshots[:_MAX_SERIAL_READS]):
            if EARLIER_NAMES in self._backups.own_metadata(snapshot):
                return snapshots[:index]
        return snapshots

    def _list_versions(self, name: str = "") -> Sequence[Mapping[str, Any]]:
        backups = self._backups
        with aws_call("ListObjectVersions", backups.name):
            paginator = backups.s3.get_paginator("list_object_versions")
            return list(paginator.paginate(Bucket=backups.name, Prefix=named_prefix(backups.owner.name, name)))
