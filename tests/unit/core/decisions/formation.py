"""The decisions of core/rules/formation.py. A case is a sentence, a view, and the whole decision."""

# ruff: noqa: E501 - each decision is one line

from dataclasses import replace

from etcd_aws_cluster.core.facts.model import ClusterId, MemberStatus, Transition
from tests.builders import ARN, POLICY, a_cohort_record, a_member, a_record, a_view, an_instance, iid, mid, statuses_of
from tests.unit.core.decisions.views import (
    ALL_FIVE,
    FIVE,
    FOREIGN_STATUS,
    FORMING_RECORD,
    FOUR,
    ONE,
    TWO,
    VOTERS,
    launching,
    no_etcd,
    no_record,
    terminated,
    terminating,
    unknown_instance,
    up,
    with_closed_ports,
    with_deletion,
    with_dns_names,
)

FORMING_MEMBERS = [ONE, TWO, a_member(3, started=False, name=iid(3))]  # an initial member has its name before it starts
GATHER_WINDOW = POLICY.gather_window.total_seconds()
FORMATION_TIMEOUT = POLICY.formation_timeout.total_seconds()
OTHER_ARN = ARN.replace("11112222", "99998888")
OWN_CLUSTER_STATUS = MemberStatus(
    endpoint="http://10.0.0.3:2379", cluster_id=ClusterId(2), member_id=mid(9), members=(a_member(9),)
)

CASES = [
    # Before all other rules
    (
        "a stale write is replaced first",
        a_view(launching(4), desired=0, deleting=True, has_stale_write=True),
        "PublishRecord(existing: i-01, i-02, i-03): STALE_WRITE",
    ),
    (
        "a stale write is replaced while the cluster forms",
        no_etcd(launching(1, 2, 3), record=FORMING_RECORD, has_stale_write=True),
        "PublishRecord(new: i-01 unstarted, i-02 unstarted, i-03 unstarted): STALE_WRITE",
    ),
    (
        "a warm-pool instance passes the launch hook",
        a_view([*up(1, 2, 3), an_instance(4, "Warmed:Pending:Wait")]),
        "CompleteLifecycleAction(i-04, LAUNCHING, CONTINUE): WARM_POOL i-04 in Warmed:Pending:Wait",
    ),
    (
        "a warm-pool instance passes the terminate hook after the launch hook",
        a_view([*up(1, 2, 3), an_instance(4, "Warmed:Pending:Wait")], attempted_hooks=[(4, Transition.LAUNCHING)]),
        "CompleteLifecycleAction(i-04, TERMINATING, CONTINUE): WARM_POOL i-04 in Warmed:Pending:Wait",
    ),
    # The record of an earlier group with the same name
    (
        "a new group with the same name aborts the formation of the old group's cluster",
        no_etcd([], record=FORMING_RECORD, elsewhere=terminated(1, 2, 3), arn=OTHER_ARN),
        "ConcludeFormation(retired: i-01 unstarted, i-02 unstarted, i-03 unstarted): PREDECESSOR_DELETED group 11112222",
    ),
    (
        "the record of a deleted group with the same name is retired",
        a_view(
            launching(4, 5, 6), silent=[1, 2, 3], record=a_record(VOTERS, arn=OTHER_ARN), elsewhere=terminated(1, 2, 3)
        ),
        "PublishRecord(retired: i-01, i-02, i-03): PREDECESSOR_DELETED group 99998888",
    ),
    (
        "the record of a deleted group stays while one of its instances runs",
        a_view(launching(4, 5, 6), silent=[1, 2, 3], record=a_record(VOTERS, arn=OTHER_ARN), elsewhere={1: "running"}),
        "Refuse: QUORUM_LOST client-1: no answer; client-2: no answer; client-3: no answer (soon)",
    ),
    # Forming or adopting a cluster
    (
        "no cluster forms before EC2 shows an address",
        no_record(launching(1, address=None), desired=1),
        "Wait: GATHERING 0 of 1 are waiting (soon)",
    ),
    (
        "no cluster forms before all instances are waiting",
        no_record(launching(1, 2)),
        "Wait: GATHERING 2 of 3 are waiting",
    ),
    (
        "a cluster forms from exactly the desired instances",
        no_record([*launching(1, 2, 3, age_s=9), *launching(4)]),
        "FormCluster(new: i-01 unstarted, i-02 unstarted, i-03 unstarted): INSTANCES_COMPLETE 4 of 3 are waiting",
    ),
    (
        "a majority forms a cluster after the gather window",
        no_record([*launching(1), *launching(2, age_s=GATHER_WINDOW)]),
        "FormCluster(new: i-01 unstarted, i-02 unstarted): GATHER_WINDOW_OVER 2 of 3 are waiting",
    ),
    (
        "a minority forms no cluster after the gather window",
        no_record(launching(1, age_s=GATHER_WINDOW)),
        "Wait: GATHERING 1 of 3 are waiting",
    ),
    (
        "an instance without an address cannot form a cluster",
        no_record([*launching(1, 2), *launching(3, address=None)]),
        "Wait: GATHERING 2 of 3 are waiting (soon)",
    ),
    *(
        (
            f"no cluster forms while an instance in {state} may have data",
            no_record([*launching(1, 2, 3), an_instance(4, state)]),
            "Refuse: UNRESPONSIVE_IN_SERVICE i-04 (soon)",
        )
        for state in ("InService", "Standby", "EnteringStandby", "Detaching", "Terminating:Retained", "Quarantined")
    ),
    (
        "all instances that may have data are named",
        no_record([*up(1, 2), *launching(4)]),
        "Refuse: UNRESPONSIVE_IN_SERVICE i-01, i-02 (soon)",
    ),
    (
        "a retained instance that is terminated has no data",
        no_record([*launching(1, 2, 3), an_instance(4, "Terminating:Retained", ec2="terminated")]),
        "FormCluster(new: i-01 unstarted, i-02 unstarted, i-03 unstarted): INSTANCES_COMPLETE 3 of 3 are waiting",
    ),
    (
        "without a cluster, an instance that runs no etcd can terminate",
        with_closed_ports(no_record([*launching(1, 2), *terminating(3)])),
        "CompleteLifecycleAction(i-03, TERMINATING, CONTINUE): NOT_A_MEMBER i-03 in Terminating:Wait",
    ),
    (
        "without a record, an instance that has just started may be a member that is booting",
        with_closed_ports(no_record([*launching(1, 2), *terminating(3, age_s=60)])),
        "Refuse: UNRESPONSIVE_IN_SERVICE i-03 (soon)",
    ),
    (
        "without a record, the deletion of the stack releases even an instance that was launched later",
        with_deletion(no_record(terminating(3, age_s=5), desired=0)),
        "CompleteLifecycleAction(i-03, TERMINATING, CONTINUE): GROUP_SHUTDOWN i-03 in Terminating:Wait",
    ),
    (
        "a running cluster is adopted",
        a_view(no_record=True),
        "AdoptCluster(existing: i-01, i-02, i-03): CLUSTER_FOUND c1 at client-1",
    ),
    (
        "a running cluster is adopted if its members have other names",
        a_view(members=[a_member(n, name=f"infra{n}") for n in (1, 2, 3)], no_record=True),
        "AdoptCluster(existing: i-01, i-02, i-03): CLUSTER_FOUND c1 at client-1",
    ),
    (
        "a running cluster of one member is adopted",
        a_view(up(1), members=[ONE], no_record=True, desired=1),
        "AdoptCluster(existing: i-01): CLUSTER_FOUND c1 at client-1",
    ),
    (
        "a running cluster is not adopted without a quorum",
        a_view(members=ALL_FIVE, no_record=True, silent=[3, 4, 5]),
        "Refuse: QUORUM_LOST c1 at client-1, c1 at client-2 (soon)",
    ),
    (
        "two running clusters are refused",
        a_view(no_record=True, statuses=[*statuses_of([ONE]), FOREIGN_STATUS]),
        "Refuse: FOREIGN_CLUSTER bad at client-9, c1 at client-1",
    ),
    (
        "the controller waits while the cluster forms",
        no_etcd(launching(1, 2, 3), record=FORMING_RECORD),
        "Wait: FORMING (soon)",
    ),
    (
        "the controller waits if one member responds and one instance is terminated",
        a_view(
            launching(1, 2),
            record=FORMING_RECORD,
            elsewhere=terminated(3),
            statuses=[replace(statuses_of([ONE])[0], leader_id=None, members=None)],
        ),
        "Wait: FORMING (soon)",
    ),
    (
        "a cluster has not formed without a leader",
        a_view(launching(1, 2, 3), record=FORMING_RECORD, leader=None),
        "Wait: FORMING (soon)",
    ),
    (
        "the controller waits for instances that EC2 does not show yet",
        no_etcd(launching(1, 2, 3, ec2="absent", address=None), record=FORMING_RECORD),
        "Wait: FORMING (soon)",
    ),
    (
        "an initial member with its own cluster does not block the others",
        a_view(
            launching(1, 2, 3),
            members=FORMING_MEMBERS,
            record=FORMING_RECORD,
            statuses=[OWN_CLUSTER_STATUS, *statuses_of(FORMING_MEMBERS)[:2]],
        ),
        "ConcludeFormation(existing: i-01, i-02, i-03 unstarted): FORMED",
    ),
    (
        "a minority is not a cluster, even beside another one",
        a_view(
            launching(1, 2, 3),
            members=FORMING_MEMBERS,
            record=FORMING_RECORD,
            statuses=[OWN_CLUSTER_STATUS, replace(statuses_of(FORMING_MEMBERS)[0], members=None)],
        ),
        "Wait: FORMING (soon)",
    ),
    (
        "two other clusters beside a forming one are refused",
        a_view(
            launching(1, 2, 3),
            record=FORMING_RECORD,
            statuses=[FOREIGN_STATUS, replace(OWN_CLUSTER_STATUS, endpoint="http://10.0.0.8:2379")],
        ),
        "Refuse: FOREIGN_CLUSTER expected bad, found 2 at client-8",
    ),
    (
        "a majority that is healthy makes a cluster",
        a_view(launching(1, 2, 3), members=FORMING_MEMBERS, record=FORMING_RECORD),
        "ConcludeFormation(existing: i-01, i-02, i-03 unstarted): FORMED",
    ),
    (
        "members that are not initial members are refused",
        a_view(launching(1, 2, 3), members=[ONE, FOUR, FIVE], record=FORMING_RECORD),
        "Refuse: FOREIGN_CLUSTER not an initial member: 104 (i-04, peer-4), 105 (i-05, peer-5)",
    ),
    (
        "a cluster that does not form in time is abandoned",
        no_etcd(launching(1, 2, 3), record=a_cohort_record([1, 2, 3], age_s=FORMATION_TIMEOUT)),
        "ConcludeFormation(retired: i-01 unstarted, i-02 unstarted, i-03 unstarted): FORMATION_FAILED 3 of 3 instances are alive",
    ),
    (
        "a cluster that loses its majority while it forms is abandoned",
        no_etcd(launching(1), record=FORMING_RECORD, elsewhere=terminated(2, 3)),
        "ConcludeFormation(retired: i-01 unstarted, i-02 unstarted, i-03 unstarted): FORMATION_FAILED 1 of 3 instances are alive",
    ),
    (
        "other instances can terminate while a cluster forms",
        no_etcd([*launching(1, 2, 3), *terminating(4)], record=FORMING_RECORD),
        "CompleteLifecycleAction(i-04, TERMINATING, CONTINUE): NOT_A_MEMBER i-04 in Terminating:Wait",
    ),
    (
        "an initial member cannot terminate while its cluster forms",
        no_etcd([*launching(1, 2), *terminating(3)], record=FORMING_RECORD),
        "Wait: FORMING (soon)",
    ),
    (
        "the launches of an abandoned cluster are abandoned",
        no_etcd(launching(1, 2), record=a_cohort_record([1, 2], state="retired")),
        "CompleteLifecycleAction(i-01, LAUNCHING, ABANDON): GENERATION_OVER i-01 in Pending:Wait",
    ),
    (
        "the terminating instances of an abandoned cluster can terminate",
        no_etcd([*terminating(3), *launching(4)], record=a_cohort_record([3], state="retired")),
        "CompleteLifecycleAction(i-03, TERMINATING, CONTINUE): GENERATION_OVER i-03 in Terminating:Wait",
    ),
    (
        "the next generation waits for the old instances to terminate",
        no_etcd(
            launching(4, 5, 6),
            record=a_cohort_record([1, 2, 3], state="retired"),
            elsewhere={**terminated(1), 2: "shutting-down", 3: "running"},
        ),
        "Wait: GENERATION_ENDING i-02, i-03",
    ),
    (
        "the next generation waits for a member whose instance is unknown",
        no_etcd(
            launching(1, 2, 3),
            record=unknown_instance(a_record([a_member(7)], state="retired")),
            elsewhere=terminated(7),
        ),
        "Wait: GENERATION_ENDING the member at peer-7",
    ),
    (
        "the next generation forms when all old instances are terminated",
        no_etcd(launching(4, 5, 6), record=a_cohort_record([1, 2, 3], state="retired"), elsewhere=terminated(1, 2, 3)),
        "FormCluster(new: i-04 unstarted, i-05 unstarted, i-06 unstarted): INSTANCES_COMPLETE 3 of 3 are waiting",
    ),
    (
        "the next generation does not form while any etcd responds",
        a_view(launching(1, 2, 3), record=a_cohort_record([7], state="retired"), elsewhere=terminated(7)),
        "Refuse: FOREIGN_CLUSTER c1 at client-1, c1 at client-2, c1 at client-3",
    ),
    (
        "an invalid record is not the same as no record",
        no_etcd(launching(1, 2, 3), error="the record has schema 9"),
        "Refuse: RECORD_UNUSABLE the record has schema 9",
    ),
    (
        "an existing cluster needs an ID",
        a_view(record=replace(a_record(VOTERS), cluster_id=None)),
        "Refuse: RECORD_UNUSABLE the record has the state 'existing' but no cluster_id",
    ),
    # Adopting members that have DNS names
    (
        "a cluster with DNS names is adopted with its instances",
        with_dns_names(up(1, 2, 3)),
        "AdoptCluster(existing: i-01, i-02, i-03): CLUSTER_FOUND c1 at client-1",
    ),
    (
        "an adopted cluster with DNS names is settled",
        with_dns_names(up(1, 2, 3), is_recorded=True),
        "Settled: SETTLED 3 voters, 3 desired",
    ),
    (
        "an instance whose member has a DNS name does not terminate with it",
        with_dns_names([*terminating(1), *up(2, 3)], is_recorded=True, desired=2),
        "MoveLeadership(101, 103): LEADER_LEAVING 101 (infra1, http://etcd-1.internal:2380) to 103 (infra3, http://etcd-3.internal:2380)",
    ),
    *(
        (
            f"a cluster is not adopted while an instance in {state} may have an unknown member",
            with_dns_names([*up(1, 2), an_instance(3, state)], silent=(3,)),
            "Refuse: HOST_UNKNOWN 103 (infra3, http://etcd-3.internal:2380) may be on i-03 (soon)",
        )
        for state in ("InService", "Standby", "Terminating:Wait", "Quarantined")
    ),
    (
        "all unknown members and their possible instances are named",
        with_dns_names(up(1, 2, 3, 4, 5), voters=5, silent=(4, 5)),
        "Refuse: HOST_UNKNOWN 104 (infra4, http://etcd-4.internal:2380), 105 (infra5, http://etcd-5.internal:2380) may be on i-04, i-05 (soon)",
    ),
    (
        "a cluster is adopted if its unknown member can be on no instance",
        with_dns_names([*up(1, 2), *launching(4), an_instance(5, "Warmed:Stopped")], silent=(3,)),
        "AdoptCluster(existing: i-01, i-02, unknown): CLUSTER_FOUND c1 at client-1",
    ),
]
