"""Each fault of the lab takes effect, and a real cluster of three recovers from it."""

import base64
import itertools
import time
from collections.abc import Iterator
from datetime import datetime

import pytest

from lab import Lab
from lab.kv import FAILURES, Kv
from lab.paths import LabError
from tests.support.lab_harness import SETTLE_S, TIMEOUTS
from tests.support.real_etcd import eventually

pytestmark = [pytest.mark.real_etcd, pytest.mark.timeout(900)]

VISIBILITY_TIMEOUT_S = 1


class MemberClient:
    """Reads and writes through single members."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self._kv = Kv()
        self._keys = itertools.count(1)

    def url(self, instance_id: str) -> str:
        return next(f"http://{each['address']}:2379" for each in self.lab.hosts() if each["instance_id"] == instance_id)

    def put(self, instance_id: str) -> str:
        """Write a new key through a member; return it, or nothing where that was not acknowledged."""
        key = f"faults/{next(self._keys)}"
        try:
            self._kv.put(self.url(instance_id), key, "")
        except FAILURES:
            return ""
        return key

    def has(self, instance_id: str, key: str) -> bool:
        """Whether the member itself has the key, whatever the others say."""
        body = {"key": base64.b64encode(key.encode()).decode(), "serializable": True}
        try:
            return bool(self._kv.post(self.url(instance_id), "/v3/kv/range", body).get("kvs"))
        except FAILURES:
            return False

    def leader(self) -> str:
        """The instance that leads, or nothing."""
        try:
            names = {each["ID"]: str(each["name"]) for each in self.lab.etcdctl.members()}
            return names.get(self.lab.etcdctl.leader(), "")
        except LabError:
            return ""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MemberClient]:
    directory = tmp_path_factory.mktemp("lab")
    with Lab(directory, links=True, small_disks=True, clock_steps=True) as lab:
        # http is enough: none of these faults involves TLS.
        lab.deploy(
            {**TIMEOUTS, "etcd:etcd_client_scheme": "http", "etcd:etcd_peer_scheme": "http", "etcd:auth": "manual"}
        )
        lab.wait_in_service(3, SETTLE_S)
        _disable_schedule(lab)
        yield MemberClient(lab)


def _disable_schedule(lab: Lab) -> None:
    """Run the controller only when a test asks, and redeliver the message of a failed run soon."""
    events = lab.client("events")
    for rule in events.list_rules()["Rules"]:
        if rule.get("ScheduleExpression"):
            events.disable_rule(Name=rule["Name"])
    lab.sqs.set_queue_attributes(QueueUrl=lab.queue_url(), Attributes={"VisibilityTimeout": str(VISIBILITY_TIMEOUT_S)})


def test_a_leader_that_is_cut_off_acknowledges_nothing_and_catches_up_when_the_network_is_back(
    cluster: MemberClient,
) -> None:
    lab, old = cluster.lab, eventually(cluster.leader)
    others = [each for each in lab.instances() if each != old]
    lab.cut_links([pair for each in others for pair in ((old, each), (each, old))])

    key = eventually(lambda: cluster.put(others[0]))
    assert not cluster.put(old)
    assert not cluster.has(old, key)

    lab.cut_links([])
    eventually(lambda: cluster.has(old, key))


def test_etcd_exits_on_a_full_disk_and_recovers_when_space_is_freed(cluster: MemberClient) -> None:
    lab = cluster.lab
    if not lab.can_fill_disks:
        pytest.skip("not run: mounting is not allowed here")
    leader = eventually(cluster.leader)
    victim = next(each for each in lab.instances() if each != leader)
    before, after = {each["ID"] for each in lab.etcdctl.members()}, lab.newest_transition()

    def ended() -> bool:
        cluster.put(leader)
        moves = [each["to"] for each in lab.transitions(after=after) if each.get("instance") == victim]
        return "etcd-ended" in moves

    lab.fill_disk(victim)
    lab.wait_for(ended, SETTLE_S, "etcd to end on its full disk")
    assert "no space left on device" in (lab.folder(victim) / "etcd.log").read_text(encoding="utf-8")
    lab.free_disk(victim)
    key = eventually(lambda: cluster.put(leader))
    eventually(lambda: cluster.has(victim, key))
    assert {each["ID"] for each in lab.etcdctl.members()} == before


@pytest.mark.parametrize("offset_s", [200, -200])
def test_the_function_sees_the_clock_that_was_stepped(cluster: MemberClient, offset_s: int) -> None:
    lab = cluster.lab
    if not lab.can_step_clock:
        pytest.skip("not run: no libfaketime for this machine")
    lab.run_now(SETTLE_S)  # a process that is already running must see the step
    lab.step_clock(offset_s)

    def is_seen() -> bool:
        began = int(time.time())
        shown = datetime.fromisoformat(lab.run_now(SETTLE_S)["timestamp"]).timestamp()
        return began <= shown - offset_s <= time.time()

    eventually(is_seen)  # within a second
    lab.step_clock(0)


@pytest.mark.parametrize("after_effect", [False, True])
def test_a_killed_run_is_repeated_when_sqs_redelivers_its_message(cluster: MemberClient, *, after_effect: bool) -> None:
    lab = cluster.lab
    lab.run_now(SETTLE_S)
    after = lab.newest_transition()
    assert lab.kill_function(after_calls=1, after_effect=after_effect) is False
    ended = lab.run_now(SETTLE_S)  # when the message has come back
    (killed,) = [each for each in lab.transitions(after=after) if each["kind"] == "function"]
    assert killed["busy"]
    assert ended["cold_start"]


def test_a_function_that_is_killed_between_two_runs_starts_cold(cluster: MemberClient) -> None:
    lab = cluster.lab
    eventually(lambda: lab.run_now(SETTLE_S) and not lab.kill_function())  # another run may have begun at once
    assert lab.run_now(SETTLE_S)["cold_start"]
