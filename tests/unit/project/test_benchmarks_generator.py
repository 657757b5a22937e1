"""A failed request fails the throughput benchmark.

The files in generator_output are from etcd's load generator 3.7.3, which exited with 0 each time. The file
killed_member.stderr lacks the progress bar and gRPC's log.
"""

from pathlib import Path

import pytest

from benchmarks.generator import Report, read_report
from lab.paths import LabError


def recorded(name):
    return (Path(__file__).with_name("generator_output") / name).read_text("utf-8")


def test_a_run_without_failures_gives_its_rate_and_its_99th_percentile():
    report = read_report(recorded("healthy.stdout"), stderr="")
    assert report == Report(requests_per_s=369.56467483238276, p99_s=0.071520485)


def test_failed_puts_are_an_error_although_the_report_has_figures():
    with pytest.raises(LabError, match=r"\[547\]\tetcdserver: mvcc: database space exceeded"):
        read_report(recorded("full_database.stdout"), stderr="")


def test_a_repeated_get_is_an_error_although_the_report_lists_no_failure():
    with pytest.raises(LabError, match=r"failed and was repeated: .*connection reset by peer"):
        read_report(recorded("killed_member.stdout"), recorded("killed_member.stderr"))


def test_a_generator_that_did_not_start_is_an_error_with_its_message():
    with pytest.raises(LabError, match="printed no figures:\nbad tls config"):
        read_report(stdout="", stderr="bad tls config: open missing.crt: no such file or directory\n")
