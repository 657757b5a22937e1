"""What happened in a year."""

from dataclasses import dataclass, field
from typing import NamedTuple

from etcd_aws_cluster.api.alarms import ALARMS


@dataclass
class Firing:
    """A time in which an alarm was on. Days count from the first deployment."""

    alarm: str
    cause: str
    day: float
    ended_day: float | None = None

    def __str__(self) -> str:
        kind = "PAGE" if ALARMS[self.alarm].is_urgent else "ticket"
        if self.ended_day is None:
            return f"{kind} {self.alarm}, still on: {self.cause}"
        return f"{kind} {self.alarm} for {(self.ended_day - self.day) * 24:.1f} h: {self.cause}"


class Intervention(NamedTuple):
    """A step that needed a person, and the alarm that required it."""

    day: float
    alarm: str
    step: str

    def __str__(self) -> str:
        return f"PERSON {self.step}, after {self.alarm}"


class Inventory(NamedTuple):
    """Everything that could grow without bound."""

    objects: int
    oldest_object_days: float
    parameters: int
    parameter_bytes: int
    instances: int


@dataclass
class YearReport:
    """The result of a simulation.

    Attributes:
        lost_writes: Acknowledged writes that etcd does not have at the end.
        unrestorable_writes: The most acknowledged writes that a trial restore lacked.
        longest_gap_s: The longest time between two restore points.
        inventories: One for each day.
    """

    firings: list[Firing] = field(default_factory=list)
    interventions: list[Intervention] = field(default_factory=list)
    inventories: list[Inventory] = field(default_factory=list)
    writes: int = 0
    rejected_writes: int = 0
    lost_writes: int = 0
    unrestorable_writes: int = 0
    longest_gap_s: float = 0
    image_updates: int = 0
    slowest_sync_ms: float = 0

    @property
    def pages(self) -> list[Firing]:
        return [firing for firing in self.firings if ALARMS[firing.alarm].is_urgent]

    def figures(self) -> dict[str, str]:
        """Return the figures that the manual states."""
        tickets = [firing for firing in self.firings if firing not in self.pages]
        return {
            "Acknowledged writes that were lost": f"{self.lost_writes}",
            "Pages": f"{len(self.pages)}",
            "Tickets that cleared without a person": f"{len(tickets) - len(self.interventions)}",
            "Tickets that needed a person": f"{len(self.interventions)}",
            "Images that the maintenance window deployed": f"{self.image_updates}",
            "Longest time between two restore points": f"{self.longest_gap_s / 60:.0f} min",
        }

    @property
    def largest(self) -> Inventory:
        """The highest value of each field of the inventories."""
        return Inventory(*map(max, zip(*self.inventories, strict=True)))

    def __str__(self) -> str:
        entries = sorted([*self.firings, *self.interventions], key=lambda entry: entry.day)
        events = [f"day {entry.day:3.0f}  {entry}" for entry in entries]
        figures = [f"{name}: {value}" for name, value in self.figures().items()]
        return "\n".join([*events, "", *figures, f"At most: {self.largest}"])
