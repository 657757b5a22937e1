"""Bugs in how a member joins."""

from __future__ import annotations

from tests.planted.bug import (
    CHANGES,
    ETCD,
    EXECUTE,
    MEMBERSHIP,
    PLANNER,
    READING,
    TOP,
    Bug,
    Edit,
    core,
)

JOINING_BUGS = (
    # Joining
    Bug(
        "a second member is added before the first has joined",
        "Bayer#24: member count is unequal",
        core(
            "rules/joining.py",
            "joining = [member for member in cluster.membership.members if member.is_learner or not member.is_started]",
            "joining = ()",
        ),
        "learnerless-lenient",
        MEMBERSHIP,
        without_check=True,
    ),
    Bug(
        "a new member votes at once",
        "bash container L148, crewjam, etcd-cloud-operator: voters, not learners",
        core("rules/joining.py", "    as_learner = cluster.membership.supports_learners\n", "    as_learner = False\n"),
        "replace-3",
        MEMBERSHIP,
        without_check=True,
    ),
    Bug(
        "a learner is promoted before it has started",
        "etcd before 3.4.24 and 3.5.7; kubeadm#3269",
        core(
            "rules/joining.py",
            "is_ready = learner.is_started and learner.member_id in cluster.membership.responding",
            "is_ready = True",
        ),
        "replace-3",
        MEMBERSHIP,
    ),
    Bug(
        "the list is published before the member is added",
        "bash container L137",
        core(
            "rules/joining.py",
            "    return Act(\n        action=actions.AddMember(",
            "    if all(m.instance != instance.instance_id for m in cluster.stored_record.members):\n"
            "        from dataclasses import replace\n"
            "        from ..facts.model import MemberId\n"
            "        first = cluster.stored_record.members[0]\n"
            "        mine = replace(first, instance=instance.instance_id, name='', peer_urls=(url,), client_urls=(),\n"
            "                       member_id=MemberId(9), is_started=False)\n"
            "        record = replace(cluster.stored_record, members=(*cluster.stored_record.members, mine))\n"
            "        return Act(action=actions.PublishRecord(record), reason=Reason.MEMBERS_CHANGED)\n"
            "    return Act(\n        action=actions.AddMember(",
        ),
        "replace-3",
        MEMBERSHIP,
    ),
    Bug(
        "the list is not published again",
        "bash container L27: never computed again",
        core("planner.py", "    _Rule(publish.publish_members),\n", ""),
        "replace-3",
        (PLANNER,),
    ),
    Bug(
        "members that have not started vanish from the list",
        "etcd-aws-cluster in Go: skips those without client URLs",
        core(
            "rules/publish.py",
            "_entry(view, previous, membership, member) for member in membership.members)",
            "_entry(view, previous, membership, member) for member in membership.members if member.is_started)",
        ),
        "replace-3",
        MEMBERSHIP,
        without_check=True,
    ),
    Bug(
        "a rejection for a taken peer URL counts as success",
        "bash container L152: 409 is success",
        (
            Edit(
                ETCD + "v3.py",
                'self._call(endpoint, "/cluster/member/add", {"peerURLs": [peer_url], **learner})',
                'self._change(endpoint, "/cluster/member/add", {}, "etcdserver: Peer URLs already exists")',
            ),
        ),
        tests=(CHANGES,),
    ),
    Bug(
        "a new instance uses the member of a terminated one",
        "bash container L152; etcd#9616",
        core("rules/joining.py", "    if holder:\n", "    if False:\n"),
        tests=MEMBERSHIP,
    ),
    Bug(
        "the controller waits forever for a learner",
        "KubeadmControlPlane: any learner blocks every operation",
        core(
            "rules/joining.py",
            "    return waited_s >= cluster.policy.join_timeout.total_seconds()",
            "    return False",
        ),
        tests=MEMBERSHIP,
    ),
    Bug(
        "all changes go to the same voter",
        "etcd checks only the connections of the member that is asked",
        (
            Edit(
                TOP + "controller/execute.py",
                "key=lambda endpoint: failed_changes[endpoint])",
                "key=lambda endpoint: 0)",
            ),
        ),
        "apart-3",
        (EXECUTE,),
    ),
    Bug(
        "an instance with an etcd of its own blocks the whole cluster",
        "etcd-druid#1022: several clusters behind one service",
        core(
            "observation/view.py",
            "if urlsplit(status.endpoint).hostname not in ignored_addresses",
            "if ignored_addresses or True",
        ),
        tests=MEMBERSHIP,
    ),
    Bug(
        "a voter for which the quorum waits is published only in a cluster of one",
        "with etcd 2, a voter can die while another is added",
        core("observation/view.py", "len(statuses) < majority(len(recorded_ids))", "len(recorded_ids) != 1"),
        "learnerless-grow",
        MEMBERSHIP,
    ),
    Bug(
        "a second voter is added before its host is up",
        "bash container L148; etcd#3505",
        core("rules/joining.py", "if adds_second_voter and", "if False and"),
        tests=MEMBERSHIP,
    ),
    Bug(
        "a member list without a quorum is used",
        "bash container L85: a local, possibly stale read",
        (Edit(ETCD + "v3.py", "        if self.versions.server < LINEARIZABLE_LIST_SINCE:", "        if False:"),),
        tests=(READING,),
    ),
)
