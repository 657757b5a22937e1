"""Whatever cost tools and people do to the group or the bucket, ``stop``, ``start``, ``restore`` and ``destroy`` hold.

Each event of ``outside_events.py`` meets each task, before its command and at each step of it. Five rules are checked:

1. No acknowledged write is lost beyond what the operator has confirmed.
2. Each command's last words are true.
3. The printed remedies lead to the task's goal, and to a healthy cluster.
4. A restore does not end a cluster that accepts writes if the status shows that no successor can start.
5. If launches and joins work, no command says that they may not.

``last_words.py`` checks the second rule, and ``reading_operator.py`` follows the remedies. To read a transcript:

    pytest tests/unit/command/test_outside_events.py -k "night-stop-long_before" -rP
"""

import itertools
import re
from collections.abc import Callable
from typing import NamedTuple

import pytest

from etcd_aws.client.health import status_hint
from etcd_aws_cluster.api.snapshots import HOURLY, MANUAL
from tests.unit.command import last_words
from tests.unit.command.outside_events import EVENTS, EventHarness, Moment
from tests.unit.command.reading_operator import ReadingOperator

_LONG_MIN = 20
"""Longer than the controller's timers."""
_MAX_ATTEMPTS = 3
_PATIENCE_MIN = 40
_STATUS_INTERVAL_MIN = 4
_BLAMES_NEW_INSTANCES = re.compile(r"may not start|could not launch|did not become a member|explain JoinTimeout")


class Task(NamedTuple):
    """What the operator wants.

    Attributes:
        prepare: Runs before the event, and returns the command line.
        precede: Runs between the event and the command.
        moments: The moments of the events with which the task is tried. By default, all.
    """

    prepare: Callable[[ReadingOperator, EventHarness], str]
    precede: Callable[[EventHarness], None] = lambda _cluster: None
    moments: Moment = ~Moment(0)


def typing(line):
    return lambda _operator, _cluster: line


def restore_by_name(_operator, cluster):
    cluster.back_up(MANUAL)
    *_, name = cluster.taken
    cluster.world.write()
    return f"restore etcd {name}"


def undo_a_restore(operator, cluster):
    result = operator.type(restore_by_name(operator, cluster))
    return f"restore etcd {last_words.REPLACED_DATA.search(result.output)[1]}"


def stop_on_schedule(cluster):
    cluster.world.group.desired = 0
    cluster.wait(minutes=8)


def lose_hosts(*, survivors):
    def lose(cluster):
        for instance_id in sorted(cluster.world.store.record.member_instances)[survivors:]:
            cluster.world.group.lose(instance_id)
        cluster.wait(minutes=2)

    return lose


TASKS = {
    "stop": Task(typing("stop etcd")),
    "start": Task(typing("start etcd"), stop_on_schedule),
    "restore": Task(typing("restore etcd")),
    "restore_stopped": Task(restore_by_name, stop_on_schedule),
    "restore_lost": Task(typing("restore etcd"), lose_hosts(survivors=0)),
    "undo": Task(undo_a_restore, moments=Moment.DEPLOYMENT | Moment.JUST_BEFORE),
    # Without versioning, this undo has a remedy of its own.
    "undo_without_quorum": Task(undo_a_restore, lose_hosts(survivors=1), Moment.DEPLOYMENT),
    "destroy": Task(typing("destroy etcd")),
}


class Trial:
    """One task and one event, from a healthy cluster to the next. A violation of a rule is an AssertionError."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.operator = ReadingOperator(cluster, self._judge)
        self.has_event_happened = False

    def run(self, task, event, moment, step):
        """Carry out the task. An event during the command happens before the step with this number."""
        cluster = self.cluster

        def happen():
            self.operator.transcript.append(f"(the event: {moment.name}, step {step})")
            self.has_event_happened = True
            event.happen(cluster)

        if moment is Moment.DEPLOYMENT:
            happen()
        cluster.back_up(HOURLY)
        cluster.world.write()
        line = task.prepare(self.operator, cluster)

        if moment in Moment.LONG_BEFORE | Moment.JUST_BEFORE:
            happen()
        if moment is Moment.LONG_BEFORE:
            cluster.wait(minutes=_LONG_MIN)
        task.precede(cluster)

        if moment is Moment.DURING:
            cluster.at_step(step, happen)
        must_be_refused = event.blocks_successor and line.startswith("restore") and cluster.world.write()
        result = self.operator.type(line)
        cluster.on_step = lambda: None
        if must_be_refused:
            assert "nothing was changed" in result.error, "the restore has ended a cluster without a successor"

        self._reach_goal(result)
        if result.command != "destroy":
            self._return_to_health()
        self._check_data()
        if not event.harms_new_instances:
            self._check_that_new_instances_are_not_blamed()
        if name := last_words.named_snapshot(result):  # a remedy may have restored it under another name
            assert last_words.began_with(cluster, name), "the remedy has restored other data"

    def _judge(self, run_command):
        before = last_words.observe(self.cluster)
        result = run_command()
        last_words.check(result, self.cluster, before)
        return result

    def _reach_goal(self, result):
        """Follow the remedies of a command that has failed, and repeat it."""
        for _ in range(_MAX_ATTEMPTS):
            if result.exit_code == 0:
                return
            if "continues without this command" in result.error:
                has_remedy = self.operator.follow(result.output) or status_hint("etcd") in result.output
                assert has_remedy, "the command has waited in vain, and named no remedy"
                self._let_continue(result)
                return
            if "will keep trying" in result.error:  # its printed command gives up the goal, and so is not followed
                assert self.operator.repair_named_causes(result.output), "the command has named no cause"
                self._let_continue(result)
                return

            result = self._follow_error(result)
        assert result.exit_code == 0, "the remedies do not make the command succeed"

    def _let_continue(self, result):
        """Check that an operation reaches its goal without another command, once its obstacle is removed."""
        self._follow_status(until=lambda _status: last_words.is_accomplished(result, self.cluster))

    def _follow_error(self, failure):
        """Follow a failed command's remedy, or else the status's. Return the result of the next attempt."""
        if self.operator.follow(failure.output):
            last = self.operator.results[-1]
            if last is not failure and last.command == failure.command:  # the remedy has ended with the next attempt
                return last
            self.cluster.wait(minutes=1)
        else:
            assert "etcd-aws status" in failure.error, "the error names no remedy"
            self._follow_status(until=_is_settled)
        return self.operator.type(failure.line)

    def _return_to_health(self):
        if not self.cluster.world.group.desired:
            self._reach_goal(self.operator.type("start etcd"))
        self._follow_status(until=lambda status: status.exit_code == 0 and last_words.is_healthy(self.cluster))

        group = self.cluster.describe_group()
        assert group["MaxSize"] > group["DesiredCapacity"], "no replacement can launch before an instance terminates"

    def _follow_status(self, *, until):
        for _ in range(_PATIENCE_MIN // _STATUS_INTERVAL_MIN):
            status = self.operator.type("status etcd")
            if until(status):
                return
            self.operator.follow(status.output)
            self.cluster.wait(minutes=_STATUS_INTERVAL_MIN)
        pytest.fail(f"the advice of the status has not helped within {_PATIENCE_MIN} minutes")

    def _check_that_new_instances_are_not_blamed(self):
        for result in self.operator.results:
            assert not _BLAMES_NEW_INSTANCES.search(result.output), f"{result.line} blames launches or joins that work"

    def _check_data(self):
        """Each new cluster begins with all data of the one before it, or with exactly a confirmed snapshot's data."""
        names = (last_words.confirmed_snapshot(result) for result in self.operator.results)
        confirmed = [self.cluster.taken[name] for name in names if name]

        earlier_writes = set()
        for old, new in itertools.pairwise(self.cluster.world.etcd.clusters):
            earlier_writes |= old.data
            inherited = new.data & earlier_writes
            assert inherited == old.data or inherited in confirmed, "writes are lost that nobody has given up"


def _is_settled(status):
    return status.exit_code == 0 or status.output.startswith("etcd is stopped")


def situations():
    for (event_name, event), (task_name, task) in itertools.product(EVENTS.items(), TASKS.items()):
        for moment in event.moments & task.moments:
            yield pytest.param(task, event, moment, id=f"{event_name}-{task_name}-{moment.name.lower()}")


@pytest.fixture
def new_trial(capsys, monkeypatch, tmp_path):
    """Return a function that creates a trial with a new cluster. The last trial's transcript is printed."""
    monkeypatch.chdir(tmp_path)  # a remedy may export a snapshot
    trials = []

    def create():
        trials.append(Trial(EventHarness(monkeypatch, capsys)))
        return trials[-1]

    yield create
    print(*trials[-1].operator.transcript, sep="\n")  # noqa: T201 - pytest shows it after a failure


@pytest.mark.sweep
@pytest.mark.parametrize(("task", "event", "moment"), list(situations()))
def test_no_write_is_lost_the_last_words_are_true_and_the_remedy_works(new_trial, task, event, moment):
    for step in itertools.count():
        trial = new_trial()
        trial.run(task, event, moment, step)
        if moment is not Moment.DURING or not trial.has_event_happened:  # the command has no further step
            break
    assert step > 0 or trial.has_event_happened
