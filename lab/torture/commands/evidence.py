"""What a seed has observed: the commands with their output, the clusters, and the snapshots. Times are monotonic."""

import math
import re
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from lab.history import Write

_INTERRUPTED: Final = 130
_NAME: Final = re.compile(r"\w+\.db@[\w:+.-]*\w")
_STOPPED_WITH: Final = re.compile(r"snapshot (\w+\.db) \(S3 version (\S+)\)")
_TABLE_ROW: Final = re.compile(r"^(\d{4}-\S+) .* (\w+\.db)$", re.MULTILINE)
_ANNOUNCED: Final = re.compile(
    r"will have the data of (\S+) (\S+) UTC.*\n  Snapshot: ([^\s,]+)(?:, with the changes up to revision (\d+))?"
)
_REPLACED: Final = re.compile(r"The replaced data is in (\S+)")
_NEWER_DATA: Final = re.compile(
    r"(?:The replaced data is in|Took a final snapshot|from before (?:this|the earlier) restore).*"
)
_SAVED_WITHOUT_QUORUM: Final = re.compile(r"Took a final snapshot of the cluster's data: (\S+)")


class Announcement(NamedTuple):
    """The data that a restore has announced: a snapshot, with its cluster's changes up to a revision or 0."""

    time: str
    snapshot: str
    revision: int


@dataclass(kw_only=True)
class Run:
    """One process of ``etcd-aws``.

    Attributes:
        arguments: The subcommand and its options, without the cluster.
        exit_code: Negative if a signal has ended the process.
        acts_until: Until when it may change the cluster. The controller continues what a killed command has requested.
        asked_until: The time that a restore was asked to go back to.
        writable: The ID of the cluster that accepted a write right after the command; None if none did.
        keys: The clients' keys in that cluster. None if they could not be read.
        probed_at: When the write and the read were over.
        has_taken_effect: Whether it has failed, but other instances or none were running after its round.
        looked_up: If it did not finish, the snapshots of replaced data that the operator has looked up afterwards.
    """

    arguments: tuple[str, ...]
    began: float
    ended: float = math.inf
    exit_code: int | None = None
    output: str = ""
    acts_until: float = math.inf
    asked_until: float | None = None
    writable: int | None = None
    keys: frozenset[str] | None = None
    probed_at: float = math.inf
    has_taken_effect: bool = False
    looked_up: tuple[str, ...] = ()

    @property
    def command(self) -> str:
        """The subcommand."""
        return self.arguments[0]

    @property
    def was_killed(self) -> bool:
        """Whether a signal has ended it."""
        return self.exit_code is not None and (self.exit_code < 0 or self.exit_code == _INTERRUPTED)

    @property
    def has_failed(self) -> bool:
        """Whether it has ended with an error of its own."""
        return bool(self.exit_code) and not self.was_killed

    @property
    def restore_point(self) -> str | None:
        """What a restore was asked for; None for the newest data."""
        return next((argument for argument in self.arguments[1:] if not argument.startswith("--")), None)

    def snapshots(self) -> list[str]:
        """Return the snapshots that the output names, as ``KIND@TIME`` or ``KIND@VERSION``."""
        names = _NAME.findall(self.output)
        names += [f"{key}@{version}" for key, version in _STOPPED_WITH.findall(self.output)]
        rows = [f"{key}@{time}" for time, key in _TABLE_ROW.findall(self.output)]
        if "--list" in self.arguments:  # the other kinds would hide a final snapshot that lacks writes
            rows = [name for name in rows if name.startswith(("replaced.db@", "last.db@"))]
        return names + rows

    def newer_data(self) -> list[str]:
        """Return the snapshots of which the output says that they hold the data that a restore has replaced."""
        if "--list" in self.arguments:
            return self.snapshots()
        return _NAME.findall("\n".join(_NEWER_DATA.findall(self.output)))

    def saved_without_quorum(self) -> str | None:
        """Return the snapshot that a restore has taken before its question, because it saw no quorum."""
        match = _SAVED_WITHOUT_QUORUM.search(self.output)
        return match[1] if match else None

    def announcement(self) -> Announcement | None:
        """Return the data that this restore has announced, if it came that far."""
        match = _ANNOUNCED.search(self.output)
        if match is None:
            return None
        return Announcement(f"{match[1]}T{match[2]}", match[3], int(match[4] or 0))

    def replaced(self) -> str | None:
        """Return the name with which the output says that a restore can be undone."""
        match = _REPLACED.search(self.output)
        return match[1] if match else None

    def __str__(self) -> str:
        return f"`{' '.join(self.arguments)}` at {self.began:.1f}"


class SnapshotContent(NamedTuple):
    """The clients' keys in a snapshot, and the ID of the cluster that it was taken of."""

    cluster_id: int
    keys: frozenset[str]


@dataclass
class Cluster:
    """A cluster that has responded. Each restore and each start forms one with a new ID.

    Attributes:
        keys: The clients' keys at the first read. None if the cluster ended before that read.
        has_lost_majority: Whether most of its hosts were killed.
    """

    id: int
    first_seen: float
    keys: frozenset[str] | None = None
    has_lost_majority: bool = False


@dataclass
class Deployment:
    """An update of the stack. ``error`` has CloudFormation's reasons if the update has failed."""

    began: float
    ended: float = math.inf
    stack_status: str = "UPDATE_IN_PROGRESS"
    error: str | None = None


@dataclass(kw_only=True)
class Evidence:
    """All that the checker needs. The clients write each key once, and delete none.

    Attributes:
        clusters: The oldest is the first.
        snapshots: Those that a command has named and that exist. Snapshots of the same second share a name.
        outages: From each loss of hosts or of the quorum until the cluster was healthy again.
        final_keys: The clients' keys in the cluster that runs at the end.
    """

    runs: list[Run] = field(default_factory=list)
    writes: list[Write] = field(default_factory=list)
    clusters: list[Cluster] = field(default_factory=list)
    snapshots: dict[str, list[SnapshotContent]] = field(default_factory=dict)
    outages: list[tuple[float, float]] = field(default_factory=list)
    deployments: list[Deployment] = field(default_factory=list)
    final_keys: frozenset[str] = frozenset()

    @property
    def outage_began(self) -> float | None:
        """When the outage began that is not over yet. None if there is none."""
        return next((began for began, ended in self.outages if ended == math.inf), None)

    def begin_outage(self, now: float) -> None:
        """Note that hosts or the quorum are about to be lost."""
        self.outages.append((now, math.inf))

    def end_outage(self, now: float) -> None:
        """Note that no outage lasts any longer."""
        self.outages = [(began, min(ended, now)) for began, ended in self.outages]
