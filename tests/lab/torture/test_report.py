"""The output of a torture run."""

from lab.torture import report
from lab.torture.trial import Result

KILLED = {"kind": "etcd killed", "fault": "1: etcd killed #0", "at": 1.0, "targets": ["i-1"], "problem": ""}
NOT_KILLED = {**KILLED, "problem": "no etcd runs on i-1"}
PASSED = Result(seed=4, size=3, settings="production settings", applied=[KILLED, NOT_KILLED], writes=1000)
FAILED = Result(
    seed=2, size=5, settings="other settings", applied=[NOT_KILLED], writes=10, lost=1, problems=["lost: k1"]
)


def test_the_report_shows_failed_seeds_and_faults_that_were_not_applied() -> None:
    assert "passed  [etcd killed, etcd killed (not applied)]" in report.line(PASSED)
    assert "FAILED: lost: k1" in report.line(FAILED)
    assert "failed: 2; 1010 writes acknowledged, 1 lost" in report.total([PASSED, FAILED])


def test_the_report_names_the_settings():
    assert "other settings" in report.line(FAILED)
    assert "3 seeds (1 with other settings, 2 with production settings)" in report.total([PASSED, FAILED, PASSED])
