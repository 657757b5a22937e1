"""What the state machine needs from outside: EC2, a place for events, ids; and how long things take."""

import math
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Protocol

if TYPE_CHECKING:
    from collections.abc import Callable

    from .model import Group, Instance


class ApiError(Exception):
    """An error that the API answers.

    Args:
        code: AWS's error code, for example ``ValidationError``.
        message: AWS's text.
    """

    def __init__(self, code: str, message: str) -> None:
        super().__init__(f"{code}: {message}")
        self.code = code
        self.message = message


class TerminatedAtLaunchError(ApiError):
    """EC2 accepts a launch, and terminates the instance at once. The simulation creates no such instance."""


@dataclass(frozen=True)
class Launched:
    """What EC2 answers to a launch."""

    instance_id: str
    image_id: str
    instance_type: str
    launch_template: dict[str, str]


@dataclass(frozen=True)
class Subnet:
    """A subnet that the group may launch into."""

    subnet_id: str
    zone: str


class Fleet(Protocol):
    """EC2, as far as Auto Scaling uses it."""

    def subnets(self, subnet_ids: list[str]) -> list[Subnet]:
        """The subnets of these ids that exist."""

    def launch(self, group: Group, subnet: Subnet, launch_template: dict[str, str]) -> Launched:
        """Start one instance, in state ``pending``.

        Raises:
            ApiError: EC2 refuses, for example as the launch template is gone.
        """

    def template(self, specification: dict[str, Any]) -> dict[str, str]:
        """The launch template's id, name and the version number that the specification means now.

        Raises:
            ApiError: there is no such launch template.
        """

    def image(self, specification: dict[str, Any]) -> str:
        """The image as the launch template names it: an id, or ``resolve:ssm:`` and a parameter."""

    def state(self, instance_id: str) -> str:
        """EC2's instance state; ``terminated`` too for an instance that EC2 no longer knows."""

    def set_state(self, instance_id: str, state: str) -> None:
        """Put the instance into an EC2 instance state; an instance that is gone stays so."""

    def replace_root_volume(self, instance_id: str) -> None:
        """Boot the instance from a new root volume: whatever was on the old one is lost."""

    def impaired(self, instance_id: str) -> bool:
        """Whether a status check of the instance fails."""


class Outbox(Protocol):
    """Where events go."""

    def event(self, event: dict[str, Any]) -> None:
        """Put an event on the default bus; it has ``source``, ``detail-type``, ``resources`` and ``detail``."""

    def transition(self, record: dict[str, Any]) -> None:
        """Note a change of lifecycle state."""


def _no_delay(_instance: Instance) -> float:
    return 0.0


@dataclass
class Pace:
    """How long things take, in seconds. On AWS it is minutes; nothing in the life cycle depends on it.

    Attributes:
        rebalance_s: how long a group's zones are uneven before it rebalances them. AWS does not say; by default never.
        cancel_s: how long a cancelled refresh waits for launches and terminations to end. By default it waits for all,
            as documented; else an instance can be one too many.
        health_data_s: how long a refresh waits for a new instance in service, which on AWS "has insufficient data to
            evaluate its health with Amazon EC2" for a minute or two.
        group_creation_s: how long CloudFormation waits for a new group's instances. A change affects a running wait.
        delay_s: how much longer than ``launch_s`` or ``terminate_s`` one instance needs.
    """

    launch_s: float = 0.2
    terminate_s: float = 0.2
    health_check_s: float = 0.5
    rebalance_s: float = math.inf
    cancel_s: float = math.inf
    health_data_s: float = 0.0
    group_creation_s: float = 900.0
    delay_s: Callable[[Instance], float] = _no_delay
