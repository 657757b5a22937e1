"""Each wait of a torture run outlasts slow progress, and fails soon after a stall."""

import time
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from lab.observed import Observed
from lab.paths import LabError
from lab.torture.deadline import MAX_STALL_S, MAX_WAIT_S
from lab.torture.faults import Fault, Kind
from lab.torture.operator import Operator, OperatorError
from lab.torture.roster import Roster
from lab.torture.schedule import Schedule
from lab.torture.trial import Trial

CHANGE_EACH_S = 50


class SlowCluster:
    """A cluster in simulated time. Its journal gets entries until ``changes_until_s``."""

    def __init__(self, monkeypatch, *, changes_until_s, healed_at_s=float("inf"), kind="lifecycle", faults=()):
        self.now = 0.0
        self._changes_until_s = changes_until_s
        self._healed_at_s = healed_at_s
        self._kind = kind
        monkeypatch.setattr(time, "monotonic", lambda: self.now)
        monkeypatch.setattr(time, "sleep", self.sleep)
        monkeypatch.setattr(Roster, "_follow", lambda _: None)
        monkeypatch.setattr("lab.torture.trial.etcd_version", str)

        self.lab = Mock(state=SimpleNamespace(cluster="etcd", etcd="etcd"), hosts=list, is_refreshing=bool)
        self.lab.wait_for = lambda *arguments: Observed.wait_for(self.lab, *arguments)
        self.roster = Roster(self.lab, 0, "http")
        self.schedule = Schedule(seed=0, size=3, from_formation=False, faults=faults)

    def sleep(self, _seconds):
        self.now += 1
        if self.now <= self._changes_until_s and self.now % CHANGE_EACH_S == 0:
            entry = {"seq": 1, "at": self.now, "kind": self._kind, "group": "etcd", "instance": "i-1", "to": "Pending"}
            self.roster._take([entry])

    def is_healed(self, *_):
        return self.now >= self._healed_at_s

    def operator(self):
        operator = Operator(self.lab, self.roster, None, None, self.schedule)
        operator._sleep = self.sleep
        return operator


def settle(cluster):
    trial = Trial(cluster.lab, cluster.schedule, 0, bad_habits=False)
    trial.roster = cluster.roster
    trial._is_healthy = cluster.is_healed
    trial._says_settled = cluster.is_healed
    trial._settle(3)


def wait_as_operator(cluster):
    cluster.operator()._wait("the cluster to heal", cluster.is_healed)


def repeat_a_step(cluster):
    def step():
        if not cluster.is_healed():
            raise LabError("not yet")

    cluster.operator()._repeat("the step", step)


each_wait = pytest.mark.parametrize("wait", [settle, wait_as_operator, repeat_a_step])


@each_wait
def test_slow_progress_may_take_longer_than_a_stall(monkeypatch, wait):
    cluster = SlowCluster(monkeypatch, changes_until_s=500, healed_at_s=540)
    wait(cluster)
    assert cluster.is_healed()


@each_wait
def test_a_stall_fails_four_minutes_after_the_last_change(monkeypatch, wait):
    cluster = SlowCluster(monkeypatch, changes_until_s=100, healed_at_s=540)
    with pytest.raises((LabError, OperatorError), match="240 s without progress"):
        wait(cluster)
    assert cluster.now == pytest.approx(100 + MAX_STALL_S, abs=5)


@each_wait
def test_an_etcd_that_keeps_restarting_is_no_progress(monkeypatch, wait):
    with pytest.raises((LabError, OperatorError), match="without progress"):
        wait(SlowCluster(monkeypatch, changes_until_s=500, healed_at_s=540, kind="host"))


@each_wait
def test_endless_replacements_fail_too(monkeypatch, wait):
    cluster = SlowCluster(monkeypatch, changes_until_s=float("inf"))
    with pytest.raises((LabError, OperatorError), match="600 s"):
        wait(cluster)
    assert cluster.now == pytest.approx(MAX_WAIT_S, abs=5)


@each_wait
def test_a_controller_whose_clock_was_ahead_may_wait_that_much_longer(monkeypatch, wait):
    faults = (Fault(kind=Kind.CLOCK_STEPPED, at_s=1, seconds=120),)
    cluster = SlowCluster(monkeypatch, changes_until_s=0, healed_at_s=MAX_STALL_S + 100, faults=faults)
    wait(cluster)
    assert cluster.is_healed()
