"""The actions that the controller can take, and the decisions that the planner can make."""

from dataclasses import dataclass
from enum import StrEnum

from .model import EtcdAlarm, InstanceId, MemberId, Result, Transition
from .record import ClusterRecord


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
    """Transfer leadership to another member."""

    leader: MemberId
    target: MemberId


@dataclass(frozen=True, slots=True)
class Defragment:
    """Release the free space in a member's database file. The member does not respond until it has finished."""

    member_id: MemberId


@dataclass(frozen=True, slots=True)
class DisarmAlarm:
    """Disarm an etcd alarm."""

    alarm: EtcdAlarm


@dataclass(frozen=True, slots=True)
class CompleteLifecycleAction:
    """Release an instance that is waiting at a lifecycle hook."""

    instance_id: InstanceId
    transition: Transition
    result: Result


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
    | DisarmAlarm
    | CompleteLifecycleAction
    | MarkUnhealthy
    | TerminateInstance
    | RequestLastSnapshot
)


class Reason(StrEnum):
    """The reason for a decision. docs/runbook.md explains the reasons that need an operator."""

    # Act
    WARM_POOL = "a warm-pool instance has no member"
    GROUP_SHUTDOWN = "the group is being deleted or is scaled to zero"
    CLUSTER_FOUND = "a cluster is already running"
    INSTANCES_COMPLETE = "all desired instances are ready to form a cluster"
    GATHER_WINDOW_OVER = "a majority of the instances is ready, and the wait for the others has timed out"
    FORMED = "a majority of the initial members is healthy"
    GENERATION_OVER = "the instance belongs to the previous cluster, which has been shut down"
    FORMATION_FAILED = "the cluster did not form in time, or too few of its instances are alive"
    PREDECESSOR_DELETED = "the record was left behind by a deleted Auto Scaling group with the same name"
    STALE_WRITE = "a delayed write has overwritten the record with outdated data"
    MEMBERS_CHANGED = "the member list has changed"
    CAUGHT_UP_VOTER = "the instance's member is a voter and has caught up"
    NOT_A_MEMBER = "the instance has no etcd member"
    INSTANCE_TERMINATED = "the instance is terminated"
    INSTANCE_LEAVING = "the member's instance is leaving"
    LEADER_LEAVING = "the leader's instance is leaving"
    LEARNER_READY = "the learner has started and is responding"
    LEARNER_OVERDUE = "the member did not join in time"
    INSTANCE_LAUNCHED = "an instance is waiting to join"
    UNRESPONSIVE = "the instance's voter has been unresponsive for the whole grace period"
    HOST_FAILED = "the instance has no healthy voter and fails EC2's system status check"
    NO_MEMBER = "the instance has been in service without an etcd member for the whole grace period"
    FORMER_MEMBERS_ALARM = "the alarm does not belong to any current member"
    DATA_SAME = "all members have the same data"
    TIMERS = "the record needs a routine update, such as the time when an instance became unresponsive"
    FRAGMENTED = "most of the member's database file is free space"
    DATABASE_FULL = "the database is full, and defragmenting it after a compaction may free enough space"
    SPACE_FREED = "the databases of all members have room again"
    DATA_WRONG = "a member's data is corrupt: it differs from the data that the majority has"
    DATA_UNKNOWN = "the learner was joining while the members' data differed, and may have copied corrupt data"
    DATA_SAVED = "the group is scaling to zero, and the final snapshot is stored"
    NOTHING_TO_SAVE = "the group is scaling to zero, and nothing was ever written to the cluster"
    WRITES_RESUMED = "writes no longer need to be blocked for a final snapshot"
    CLUSTER_LOST = "all instances of the cluster are terminated"
    RESTORE_REQUESTED = "an operator has requested a restore"
    RESTORE_REPLACING = "a restore is replacing the old cluster"
    RESTORE_FAILED = "the restore cannot shut down the old cluster safely"
    # Wait
    GATHERING = "waiting for more instances"
    FORMING = "waiting for the cluster to form"
    GENERATION_ENDING = "waiting for the previous cluster's instances to terminate"
    LEARNER_CATCHING_UP = "waiting for the learner to start and catch up"
    MEMBER_STARTING = "waiting for the new member to start"
    HOST_NOT_UP = "waiting for the new instance to pass EC2's status checks"
    REPLACEMENT_EXPECTED = "waiting for the replacement of a leaving voter"
    LISTS_DIFFER = "waiting for the members to report the same member list"
    GRACE_PERIOD = "an instance in service has no healthy voter"
    ONE_AT_A_TIME = "another instance is being replaced"
    VOTERS_MISSING = "waiting for a missing voter, or for an instance to join or leave"
    MEMBER_OCCUPIED = "a defragmentation waits until a running snapshot or another defragmentation has finished"
    NOT_ENOUGH_MEMORY = "waiting for enough free memory to defragment a database"
    DEFRAGMENTING = "waiting for the member to defragment its database"
    SAVING_DATA = "waiting for a final snapshot before the group scales to zero"
    RESTORE_SAVING = "waiting for the old cluster's final snapshot before the restore"
    PAUSED = "an operator has paused the controller"
    # Refuse
    RECORD_UNUSABLE = "the stored record is invalid"
    FOREIGN_CLUSTER = "a member of another cluster is responding"
    HOST_UNKNOWN = "a member cannot be matched to an instance"
    UNRESPONSIVE_IN_SERVICE = "an instance in service is unresponsive and may hold data"
    QUORUM_LOST = "the cluster has no quorum"
    QUORUM_AT_RISK = "the change could cost the quorum"
    LAST_VOTER = "the last voter is never removed"
    RESTORE_UNUSABLE = "the request to restore a snapshot is invalid or more than an hour old"
    DATA_DIFFERS = "the members' data differs, and a change could spread the corruption"
    DATA_NOT_SAVED = "the group is scaling to zero, but the data could not be saved"
    RECORD_FULL = "the record has no room for another member"
    CHANGE_FAILED = "etcd did not make the change"
    PEER_URL_TAKEN = "another member has the new instance's peer URL"
    # Settled
    SETTLED = "nothing to do"


@dataclass(frozen=True, slots=True, kw_only=True)
class Act:
    """Take an action."""

    action: Action
    reason: Reason
    detail: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Wait:
    """Do nothing until something changes. ``polling.py`` decides whether the run keeps observing."""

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
