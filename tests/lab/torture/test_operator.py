"""A torture run with faults repeats a restore that has failed, and then judges its error."""

from types import SimpleNamespace

import pytest

from lab.paths import LabError
from lab.torture.faults import Fault, Kind
from lab.torture.operator import Operator
from lab.torture.schedule import Schedule


def false_claims(error, *, second_attempt_requests=False, faults=()):
    """Restore twice. The first attempt writes a request and ends with the error, and the second one succeeds."""
    lab = SimpleNamespace(state=SimpleNamespace(cluster="etcd"))
    schedule = Schedule(seed=0, size=3, from_formation=False, faults=faults)
    operator = Operator(lab, SimpleNamespace(changed_at=0.0), None, None, schedule)
    requests = []

    def command(*_):
        if not requests:
            requests.append("first")
            raise LabError(f"etcd-aws restore ended with 2:\netcd-aws: {error}")
        if second_attempt_requests:
            requests.append("second")

    operator._command = command
    operator._requests = lambda: requests
    operator._sleep = lambda _: None
    operator.restore("latest")
    return operator.false_claims


def test_a_restore_must_not_deny_the_success_of_its_request():
    assert false_claims("the restore has not succeeded: ServiceException")
    assert not false_claims("the restore has not succeeded: ServiceException", second_attempt_requests=True)


@pytest.mark.parametrize(
    "error",
    [
        "the outcome is unknown: a call has failed\nThe restore continues without this command",
        "the restore has not succeeded: the new cluster did not form. The controller will keep trying",
    ],
)
def test_a_restore_that_succeeds_later_may_report_doubt_or_a_setback(error):
    assert not false_claims(error)


def test_a_restore_may_blame_somebody_only_in_a_seed_that_changes_the_size():
    assert false_claims("another request has replaced this restore", second_attempt_requests=True)
    assert false_claims("somebody has resized etcd meanwhile")
    assert not false_claims("somebody has resized etcd meanwhile", faults=(Fault(kind=Kind.SCALED, at_s=1, count=5),))
