"""What clients see while a member's disk is slow or hangs (docs/contributing/benchmarks.md). This needs strace."""

from __future__ import annotations

import argparse
import math
import statistics
import tempfile
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from benchmarks.by_hand import ByHand, find_leader
from benchmarks.deployed import Deployed
from benchmarks.results import BY_HAND, OURS, Results
from etcd_aws_cluster.core.facts.policy import Policy
from lab import Lab
from lab.clients import Clients
from lab.history import Write
from lab.kv import Kv
from lab.paths import LabError
from lab.slow_disks import HANGS_S, slow_syncs
from lab.threads import in_background

_RATIO: Final = "ratio"
_SYNC_S: Final = 0.3
_MINUTE_S: Final = 60.0
_TARGET_S: Final = 300.0
_FOLLOWER_SYNC_S: Final = 0.8
_FOLLOWER_TARGET_S: Final = 900.0
_GRACE_S: Final = Policy().unresponsive_grace.total_seconds()
_HUNG_TARGET_S: Final = _GRACE_S + 2 * _MINUTE_S
_HEALTHY_S: Final = 30.0
_WRITES_IN_A_ROW: Final = 20


def main() -> None:
    """Slow down the leaders of both clusters, and then a follower of each. At last, let our leader's disk hang."""
    parts = {"leader": _slow_down_leader, "follower": _slow_down_follower, "hung": _hang_leader}
    parser = argparse.ArgumentParser(prog="python -m benchmarks.slow_leader", description=__doc__)
    parser.add_argument("--only", choices=parts, help="run one part")
    only = parser.parse_args().only

    with ExitStack() as running:
        folder = Path(running.enter_context(tempfile.TemporaryDirectory(prefix="bench-")))
        lab = running.enter_context(Lab(folder / "lab"))
        stack = Deployed(lab)
        stack.deploy()
        hand = running.enter_context(ByHand(folder / "by-hand", Path(lab.state.etcd)))
        hand.form()
        running.enter_context(in_background(stack.run_controller_each_minute))

        for name, slow_down in parts.items():
            if only in {name, None}:
                print(slow_down(lab, stack, hand, folder / "strace.log").table(), flush=True)


def _slow_down_leader(lab: Lab, stack: Deployed, hand: ByHand, log: Path) -> Results:
    """Measure the clients of the other members."""
    instances = set(lab.instances())
    our_leader = stack.member(leader=True)
    hands_leader_pid = hand.pids()[hand.urls().index(hand.leader_url())]
    clients = {OURS: _clients_of_followers(stack), BY_HAND: _clients_of_followers(hand)}
    with clients[OURS], clients[BY_HAND]:
        time.sleep(_HEALTHY_S)
        with lab.slow_disk(our_leader, _SYNC_S), slow_syncs(hands_leader_pid, _SYNC_S, log):
            slow_since = time.monotonic()
            time.sleep(_TARGET_S + _MINUTE_S)

    if set(lab.instances()) != instances:
        raise LabError(f"an instance was replaced: {sorted(instances)} became {sorted(lab.instances())}")
    return _compare(clients, "leader", slow_since, last_minute_at=slow_since + _TARGET_S)


def _slow_down_follower(lab: Lab, stack: Deployed, hand: ByHand, log: Path) -> Results:
    """Measure the clients of that follower, until a minute after its instance has left."""
    instances = set(lab.instances())
    our_follower = stack.member(leader=False)
    our_url = _url_of(lab, our_follower)
    hands_url = next(url for url in hand.urls() if url != hand.leader_url())
    hands_pid = hand.pids()[hand.urls().index(hands_url)]

    clients = {OURS: _clients_of(stack, our_url), BY_HAND: _clients_of(hand, hands_url)}
    with clients[OURS], clients[BY_HAND]:
        time.sleep(_HEALTHY_S)
        with lab.slow_disk(our_follower, _FOLLOWER_SYNC_S), slow_syncs(hands_pid, _FOLLOWER_SYNC_S, log):
            slow_since = time.monotonic()
            while our_url in stack.urls() and time.monotonic() - slow_since < _FOLLOWER_TARGET_S:
                time.sleep(1)
            last_minute_at = time.monotonic()
            time.sleep(_MINUTE_S)

    _check_not_replaced(lab, instances - {our_follower})
    return _compare(clients, "follower", slow_since, last_minute_at)


def _hang_leader(lab: Lab, stack: Deployed, _hand: ByHand, _log: Path) -> Results:
    """Measure how long clients can still connect to a leader whose disk hangs. By hand, it would stay for good."""
    lab.wait_in_service(3, _TARGET_S)
    instances = set(lab.instances())
    time.sleep(_GRACE_S + 1)  # right after an outage or a cluster's start, a hung disk gets the longer period
    leader = stack.member(leader=True)
    url = _url_of(lab, leader)
    other_urls = [other for other in stack.urls() if other != url]
    clients = Clients(lambda: other_urls, stack.tls)
    lab.wait_for_idle_controller(_TARGET_S)

    with Kv(stack.tls, (_MINUTE_S, _MINUTE_S)) as kv:
        # A member that hangs in a commit of its database looks dead, which is the easy case. A hash commits now.
        kv.post(url, "/v3/maintenance/hash", {})
        hung_since = time.monotonic()
        with lab.slow_disk(leader, HANGS_S), clients:
            kv.post(url, "/v3/maintenance/status", {})  # it still responds, like a busy member
            while _is_in_dns(lab, url):
                if time.monotonic() - hung_since > _HUNG_TARGET_S:
                    raise LabError(f"{leader} is still in DNS {_HUNG_TARGET_S:g} s after its disk began to hang")
                time.sleep(1)
            in_dns_s = time.monotonic() - hung_since
            lab.wait_for(lambda: url not in stack.urls(), _TARGET_S, f"{leader} to be terminated")
            running_s = time.monotonic() - hung_since

    lab.wait_in_service(3, _TARGET_S)
    _check_not_replaced(lab, instances - {leader})
    if problems := clients.problems():
        raise LabError("; ".join(problems))

    results = Results("seconds", "grace periods")
    for row, duration_s in {"until the member leaves DNS": in_dns_s, "until its host is off": running_s}.items():
        results.add(row, "seconds", duration_s)
        results.add(row, "grace periods", duration_s / _GRACE_S)
    return results


def _url_of(lab: Lab, instance_id: str) -> str:
    address = next(host["address"] for host in lab.hosts() if host["instance_id"] == instance_id)
    return next(url for url in lab.client_urls() if urlsplit(url).hostname == address)


def _is_in_dns(lab: Lab, url: str) -> bool:
    route53 = lab.client("route53")
    (zone,) = route53.list_hosted_zones()["HostedZones"]
    records = route53.list_resource_record_sets(HostedZoneId=zone["Id"])["ResourceRecordSets"]
    return any({"Value": urlsplit(url).hostname} in record["ResourceRecords"] for record in records)


def _check_not_replaced(lab: Lab, healthy_instances: set[str]) -> None:
    if replaced := healthy_instances - set(lab.instances()):
        raise LabError(f"a healthy instance was replaced: {sorted(replaced)}")


def _clients_of_followers(cluster: Deployed | ByHand) -> Clients:
    with Kv(cluster.tls) as kv:
        leader, urls = find_leader(kv, cluster.urls())
    followers = [url for member_id, url in urls.items() if member_id != leader]
    return Clients(lambda: followers, cluster.tls, writers=2, timeout_s=(_MINUTE_S, _MINUTE_S))


def _clients_of(cluster: Deployed | ByHand, url: str) -> Clients:
    """Return clients that stay connected to one member for as long as its host runs."""

    def endpoints() -> Sequence[str]:
        urls = cluster.urls()
        return [url] if url in urls else urls

    return Clients(endpoints, cluster.tls, writers=2, timeout_s=(_MINUTE_S, _MINUTE_S))


def _compare(clients: Mapping[str, Clients], role: str, slow_since: float, last_minute_at: float) -> Results:
    if problems := clients[OURS].problems() + clients[BY_HAND].problems():
        raise LabError("; ".join(problems))
    ours = clients[OURS].history.writes
    by_hand = clients[BY_HAND].history.writes

    results = Results(OURS, BY_HAND, _RATIO)
    periods = {
        f"median write, healthy {role}, ms": (slow_since - _HEALTHY_S, slow_since),
        f"median write, first minute with a slow {role}, ms": (slow_since, slow_since + _MINUTE_S),
        "median write, last minute, ms": (last_minute_at, last_minute_at + _MINUTE_S),
    }
    for row, period in periods.items():
        our_ms = _median_ms(ours, *period)
        by_hand_ms = _median_ms(by_hand, *period)
        results.add(row, OURS, our_ms)
        results.add(row, BY_HAND, by_hand_ms)
        results.add(row, _RATIO, our_ms / by_hand_ms)

    for column, writes in {OURS: ours, BY_HAND: by_hand}.items():
        results.add("until writes are fast again, s", column, _fast_again_at(writes, slow_since) - slow_since)
    return results


def _median_ms(writes: Sequence[Write], since: float, until: float) -> float:
    return 1000 * statistics.median(write.ended - write.began for write in writes if since <= write.began < until)


def _fast_again_at(writes: Sequence[Write], slow_since: float) -> float:
    """Return when many writes in a row were first faster than one slow sync; infinity if they never were."""
    streak: list[Write] = []
    for write in writes:
        is_fast = write.began > slow_since and write.ended - write.began < _SYNC_S / 2
        streak = [*streak, write] if is_fast else []
        if len(streak) == _WRITES_IN_A_ROW:
            return streak[0].began
    return math.inf


if __name__ == "__main__":
    main()
