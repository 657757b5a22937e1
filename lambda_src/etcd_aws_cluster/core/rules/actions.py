"""The actions that the controller can take, and the decisions that the planner can make."""

from dataclasses import dataclass, field

from ...api.reasons import Reason as Reason  # noqa: PLC0414 - each decision has one, so the rules import it from here
from ..facts.model import EtcdAlarm, InstanceId, MemberId, Result, Transition
from ..stored.record import ClusterRecord


@dataclass(frozen=True, slots=True)
class FormCluster:
    """Let these instances form a new cluster. Only one controller can do this in each generation (INV-1)."""

    record: ClusterRecord


@dataclass(frozen=True, slots=True)
class AdoptCluster:
    """Start managing a cluster that is already running."""

    record: ClusterRecord


@dataclass(frozen=True, slots=True)
class ConcludeFormation:
    """Record whether the cluster's formation has succeeded or failed. Only the first outcome counts (INV-1)."""

    record: ClusterRecord


@dataclass(frozen=True, slots=True)
class PublishRecord:
    """Write the record."""

    record: ClusterRecord


@dataclass(frozen=True, slots=True)
class PublishInitialCluster:
    """Write the member list as plain text."""

    text: str


@dataclass(frozen=True, slots=True)
class AddMember:
    """Add a member for an instance: as a learner, or as a voter if etcd has no learners."""

    instance_id: InstanceId
    peer_url: str
    as_learner: bool


@dataclass(frozen=True, slots=True)
class PromoteMember:
    """Make a learner a voter."""

    member_id: MemberId


@dataclass(frozen=True, slots=True)
class RemoveMember:
    """Remove a member."""

    member_id: MemberId


@dataclass(frozen=True, slots=True)
class MoveLeadership:
    """Transfer leadership to another member.

    Attributes:
        record: The record to write first, if this move counts against ``MAX_LEADER_MOVES``.
    """

    leader: MemberId
    target: MemberId
    record: ClusterRecord | None = field(default=None, repr=False)


@dataclass(frozen=True, slots=True)
class Defragment:
    """Release the free space in a member's database file. The member does not respond until it has finished."""

    member_id: MemberId


@dataclass(frozen=True, slots=True)
class RaiseCorruptAlarm:
    """Raise etcd's CORRUPT alarm, which blocks writes (INV-15)."""


@dataclass(frozen=True, slots=True)
class DisarmAlarm:
    """Disarm an etcd alarm."""

    alarm: EtcdAlarm


@dataclass(frozen=True, slots=True)
class CompleteLifecycleAction:
    """Release an instance that is waiting at a lifecycle hook.

    Attributes:
        has_failed_to_join: Whether a launch is abandoned because of the instance itself, and so possibly because of
            its launch template. The decision's reason shows that too.
    """

    instance_id: InstanceId
    transition: Transition
    result: Result
    has_failed_to_join: bool = field(default=False, repr=False)


@dataclass(frozen=True, slots=True)
class MarkUnhealthy:
    """Make the group replace an instance."""

    instance_id: InstanceId


@dataclass(frozen=True, slots=True)
class TerminateInstance:
    """Terminate an instance now, without reducing the group's desired capacity.

    Marking it unhealthy is not enough: a group that launches before it terminates would keep the instance until its
    replacement is in service.
    """

    instance_id: InstanceId


@dataclass(frozen=True, slots=True)
class RequestLastSnapshot:
    """Request a final snapshot from the backup function, before the cluster is shut down."""

    attempt: int


MembershipChange = AddMember | PromoteMember | RemoveMember
Action = (
    FormCluster
    | AdoptCluster
    | ConcludeFormation
    | PublishRecord
    | PublishInitialCluster
    | MembershipChange
    | MoveLeadership
    | Defragment
    | RaiseCorruptAlarm
    | DisarmAlarm
    | CompleteLifecycleAction
    | MarkUnhealthy
    | TerminateInstance
    | RequestLastSnapshot
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Act:
    """Take an action."""

    action: Action
    reason: Reason
    detail: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Wait:
    """Do nothing until something changes. The reason says whether the run keeps observing."""

    reason: Reason
    detail: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Refuse:
    """Do nothing, because the change that is needed would not be safe. An operator may have to step in."""

    reason: Reason
    detail: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Settled:
    """The cluster is as it should be."""

    reason: Reason = Reason.SETTLED
    detail: str = ""


Decision = Act | Wait | Refuse | Settled
