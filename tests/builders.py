"""Builds views, one fact for each argument, and shows decisions.

Instance ``n`` has the ID ``i-0n`` and the address 10.0.0.n. Its member has the ID 10n in hex.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import fields, replace
from enum import Enum

from etcd_aws_cluster.core.facts.etcd_alarms import write_fence
from etcd_aws_cluster.core.facts.model import (
    ClusterId,
    Ec2State,
    Group,
    Instance,
    InstanceId,
    Lifecycle,
    Member,
    MemberId,
    MemberStatus,
    Transition,
)
from etcd_aws_cluster.core.facts.policy import Policy
from etcd_aws_cluster.core.invariants import check
from etcd_aws_cluster.core.observation.view import View
from etcd_aws_cluster.core.planner import plan
from etcd_aws_cluster.core.polling import PollIntervals
from etcd_aws_cluster.core.rules.actions import Act, Action
from etcd_aws_cluster.core.stored.record import (
    ClusterRecord,
    FinalSnapshot,
    RecordedMember,
    RecordState,
    Restore,
    Stored,
)
from tests.support.stage_diagram import check_against_diagram

NOW = 1_000_000.0
CLUSTER = ClusterId(0xC1)
ARN = "arn:aws:autoscaling:eu-west-1:123456789012:autoScalingGroup:11112222-aaaa:autoScalingGroupName/etcd"
POLICY = Policy()
_LEAD = 10**16
"""No observation raises it."""


def iid(n: int) -> InstanceId:
    return InstanceId(f"i-0{n}")


def mid(n: int) -> MemberId:
    return MemberId(0x100 + n)


def ip(n: int) -> str:
    return f"10.0.0.{n}"


def an_instance(
    n: int,
    state: str = "InService",
    *,
    ec2: str = "running",
    address: str | None = "",
    age_s: float = 1000,
    is_healthy: bool = True,
) -> Instance:
    return Instance(
        instance_id=iid(n),
        lifecycle=Lifecycle.parse(state),
        lifecycle_raw=state,
        ec2_state=Ec2State(ec2),
        private_ip=ip(n) if address == "" else address,
        launched_at=NOW - age_s,
        is_healthy_in_group=is_healthy,
    )


def a_member(n: int, *, learner: bool = False, started: bool = True, name: str | None = None, at: int = 0) -> Member:
    return Member(
        member_id=mid(n),
        name=(iid(n) if started else "") if name is None else name,
        peer_urls=(f"http://{ip(at or n)}:2380",),
        client_urls=(f"http://{ip(at or n)}:2379",) if started else (),
        is_learner=learner,
    )


def a_recorded(
    member: Member, *, instance: int | None = None, incarnation: str = "g1", since_s: float = 10
) -> RecordedMember:
    n = member.member_id - 0x100 if instance is None else instance
    return RecordedMember(
        instance=iid(n),
        member_id=member.member_id,
        name=member.name,
        peer_urls=member.peer_urls,
        client_urls=member.client_urls,
        is_started=member.is_started,
        is_learner=member.is_learner,
        incarnation=incarnation,
        since=int(NOW - since_s),
    )


def a_record(
    members: Iterable[Member],
    *,
    state: str = "existing",
    generation: int = 1,
    age_s: float = 10,
    member_age_s: float = 10,
    arn: str = ARN,
    unresponsive: Mapping[int, float] | None = None,
    leaving: Mapping[int, float] | None = None,
) -> ClusterRecord:
    """``unresponsive`` and ``leaving`` map an instance's number to the age of its timer in seconds."""
    return ClusterRecord(
        generation=generation,
        group_arn=arn,
        token=f"etcd-11112222-aaaa-g{generation}",
        state=RecordState(state),
        cluster_id=None if state == "new" else CLUSTER,
        created_at=int(NOW - age_s),
        revision_lead=_LEAD,
        members=tuple(a_recorded(m, since_s=member_age_s) for m in members),
        unresponsive_since={iid(n): int(NOW - s) for n, s in (unresponsive or {}).items()},
        leaving_since={iid(n): int(NOW - s) for n, s in (leaving or {}).items()},
    )


def a_cohort_record(ns: Iterable[int], *, generation: int = 1, age_s: float = 1, state: str = "new") -> ClusterRecord:
    return ClusterRecord(
        generation=generation,
        group_arn=ARN,
        token=f"etcd-11112222-aaaa-g{generation}",
        state=RecordState(state),
        cluster_id=None,
        created_at=int(NOW - age_s),
        revision_lead=_LEAD,
        members=tuple(
            RecordedMember(
                instance=iid(n),
                member_id=None,
                name="",
                peer_urls=(f"http://{ip(n)}:2380",),
                client_urls=(f"http://{ip(n)}:2379",),
                is_started=False,
                is_learner=False,
                incarnation=f"g{generation}",
                since=int(NOW - age_s),
            )
            for n in ns
        ),
    )


def statuses_of(
    members: Iterable[Member], *, silent: Iterable[int] = (), leader: int | None = 1, cluster: int = CLUSTER
) -> tuple[MemberStatus, ...]:
    """Return what the members answer; without a majority of the voters no read is linearizable."""
    listed = tuple(members)
    dead = {mid(n) for n in silent}
    voters = [m for m in listed if not m.is_learner]
    alive = [m for m in voters if m.member_id not in dead and m.is_started]
    quorum = len(alive) > len(voters) // 2
    return tuple(
        MemberStatus(
            endpoint=m.peer_urls[0].replace("2380", "2379"),
            cluster_id=ClusterId(cluster),
            member_id=m.member_id,
            leader_id=mid(leader) if leader and quorum else None,
            raft_index=10,
            is_learner=m.is_learner,
            members=listed if quorum and not m.is_learner else None,
        )
        if m.member_id not in dead and m.is_started
        else MemberStatus(endpoint=m.peer_urls[0].replace("2380", "2379"), error="no answer")
        for m in listed
    )


def a_view(
    instances: Iterable[Instance] | None = None,
    *,
    members: Iterable[Member] | None = None,
    record: ClusterRecord | None = None,
    no_record: bool = False,
    error: str = "",
    has_stale_write: bool = False,
    initial_cluster: str | None = "",
    desired: int = 3,
    deleting: bool = False,
    elsewhere: Mapping[int, str] | None = None,
    silent: Iterable[int] = (),
    leader: int | None = 1,
    statuses: Iterable[MemberStatus] | None = None,
    completed: Iterable[tuple[int, Transition]] = (),
    abandoned: Iterable[int] = (),
    transfer_failed: bool = False,
    hosts_up: Iterable[int] = (),
    run_age_s: float = 60,
    arn: str = ARN,
) -> View:
    """Return the view of a settled cluster of three. Each argument changes one fact."""
    listed = tuple(a_member(n) for n in (1, 2, 3)) if members is None else tuple(members)
    kept = None if no_record else (record or a_record(listed))
    plain = kept.initial_cluster() if kept and initial_cluster == "" else initial_cluster
    return View(
        observed_at=NOW,
        run_age_s=run_age_s,
        group=Group(
            arn=arn,
            desired=desired,
            is_deleting=deleting,
            instances=tuple(an_instance(n) for n in (1, 2, 3)) if instances is None else tuple(instances),
            elsewhere={iid(n): Ec2State(s) for n, s in (elsewhere or {}).items()},
        ),
        stored=Stored(
            record=kept if not error else None,
            error=error,
            initial_cluster=plain or None,
            has_stale_write=has_stale_write,
        ),
        statuses=statuses_of(listed, silent=silent, leader=leader) if statuses is None else tuple(statuses),
        completed=frozenset((iid(n), t) for n, t in completed),
        abandoned=frozenset(iid(n) for n in abandoned),
        transfer_failed=transfer_failed,
        hosts_up=frozenset(iid(n) for n in hosts_up),
    )


SAVING = int(NOW) - 30
"""The number of an attempt to save the data before a group is empty."""
LAST = FinalSnapshot(attempt=SAVING, key="last.db", version="v1", revision=9)


def saving(
    view: View,
    *,
    attempt: int = SAVING,
    last: FinalSnapshot | None = LAST,
    stopped: Iterable[int] = (1, 2, 3),
    revision: int = 9,
    resize_request: Restore | None = None,
    discard_until: float = 0,
    asked: bool = False,
) -> View:
    """The same view during a scale to zero. By default the final snapshot is already stored."""
    members = {mid(n) for n in stopped}
    alarms = frozenset({write_fence(SAVING)})
    record = view.stored.record
    return replace(
        view,
        stored=replace(
            view.stored,
            record=replace(record, snapshot_attempt=attempt) if record else None,
            final_snapshot=last,
            resize_request=resize_request,
            discard_until=discard_until,
        ),
        statuses=tuple(
            replace(s, revision=revision, alarms=alarms if s.member_id in members else frozenset())
            for s in view.statuses
        ),
        requested_attempt=attempt if asked else 0,
    )


def decide(view: View, policy: Policy = POLICY) -> str:
    """Plan, have the second check confirm an action, and return the whole decision in one line.

    "(soon)" means that the run goes on and observes again.
    URLs are short: ``http://10.0.0.3:2380`` is ``peer-3``, and ``http://10.0.0.3:2379`` is ``client-3``.
    """
    decision = plan(view, policy)
    if isinstance(decision, Act):
        check(view, decision.action)
        check_against_diagram(view, decision.action)
    what = _describe_action(decision.action) if isinstance(decision, Act) else type(decision).__name__
    soon = " (soon)" if PollIntervals().after(view, policy, decision) else ""
    text = f"{what}: {decision.reason.name} {decision.detail}".strip() + soon
    for long, short in ((":2380", "peer"), (":2379", "client")):
        text = re.sub(rf"http://10\.0\.0\.(\d+){long}", rf"{short}-\1", text)
    return re.sub(r"arn:\S*:(\d{8})-aaaa\S*", r"group \1", text)


def _describe_action(action: Action) -> str:
    values = ", ".join(_describe_value(getattr(action, field.name)) for field in fields(action) if field.repr)
    return f"{type(action).__name__}({values})"


def _describe_value(value: object) -> str:
    match value:
        case ClusterRecord():
            return _describe_record(value)
        case bool():
            return "as learner" if value else "as voter"
        case int():
            return f"{value:x}"
        case Enum():
            return value.name
        case _:
            return str(value)


def _describe_record(record: ClusterRecord) -> str:
    members = (
        f"{m.instance or 'unknown'}{' learner' * m.is_learner}{' unstarted' * (not m.is_started)}"
        for m in record.members
    )
    timers = {"unresponsive": record.unresponsive_since, "leaving": record.leaving_since}
    waits = (
        f"{i} {what} for {NOW - since:.0f} s" for what, all_since in timers.items() for i, since in all_since.items()
    )
    attempts = {"saving": record.snapshot_attempt, "resuming": record.unfencing_attempt}
    notes = [f"{what} {attempt - NOW:+.0f} s" for what, attempt in attempts.items() if attempt]
    notes += [f"restores {record.next_snapshot.key} {record.next_snapshot.version}"] if record.next_snapshot else []
    return "; ".join([f"{record.state.value}: {', '.join(members)}", *waits, *notes])
