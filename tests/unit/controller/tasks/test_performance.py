"""Latency, load and memory, from what etcd counts.

Also tests lambda_src/etcd_aws_cluster/controller/tasks/member_metrics.py.
"""

import math
from dataclasses import replace
from datetime import timedelta
from unittest.mock import Mock

import pytest

from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.controller.tasks.member_metrics import MetricsReader
from etcd_aws_cluster.controller.tasks.performance import Performance, percentile
from etcd_aws_cluster.core.errors import EtcdError
from etcd_aws_cluster.core.facts.model import MemberMetrics, MemberStatus
from etcd_aws_cluster.etcd.client import EtcdClient
from tests.builders import a_view
from tests.support.scripted_server import ok, serving_paths
from tests.world import RecordingTelemetry

PATIENT = timedelta(seconds=30)


def counted(syncs: str, *, fast: str) -> bytes:
    name = "etcd_disk_wal_fsync_duration_seconds"
    return ok(f'# TYPE {name} histogram\n{name}_bucket{{le="0.064"}} {fast}\n{name}_sum 9.5\n{name}_count {syncs}\n')


def test_the_share_of_slow_syncs_since_the_last_run_is_published() -> None:
    answers = [
        counted("1000", fast="900"),
        counted("1200", fast="1090"),
        counted("1200", fast="1090"),
        counted("10", fast="0"),  # etcd was restarted
        counted("1.00001e+06", fast="1e+06"),
    ]
    published = []
    with (
        serving_paths({"/metrics": list(answers)}) as server,
        EtcdClient(connect_timeout=PATIENT, read_timeout=PATIENT) as etcd,
    ):
        telemetry = RecordingTelemetry()
        check = MetricsReader([Performance(telemetry, Mock()).measure])
        view = a_view()
        for minute in range(len(answers)):
            telemetry.gauges.clear()
            unhealthy = MemberStatus(endpoint=server.endpoint, metrics=etcd.read_metrics(server.endpoint))
            check.run(replace(view, statuses=(unhealthy,), observed_at=view.observed_at + 60 * minute))
            published.append(telemetry.gauges.get(Metric.SLOW_WAL_SYNCS))
    assert published == [None, 5, 0, None, 0]


def test_missing_metrics_of_a_healthy_voter_are_reported_after_the_others_were_used() -> None:
    view = a_view()
    unread, *others = view.statuses
    statuses = (unread, *(replace(status, metrics=reading()) for status in others))
    consumer = Mock()

    with pytest.raises(EtcdError, match=unread.endpoint):
        MetricsReader([consumer]).run(replace(view, statuses=statuses))

    assert len(consumer.call_args.args[1]) == 2


def reading(**values):
    return MemberMetrics(
        **{"wal_syncs": 1, "slow_wal_syncs": 0, "lineage": "1-0", "compactions": 0, "compact_revision": 0} | values
    )


@pytest.mark.parametrize(
    ("counts", "expected"),
    [
        ((1000, 1000, 1000), None),
        ((1100, 1100, 1100), 0.00099),
        ((1098, 1100, 1100), 0.0015),
        ((1000, 1000, 1001), 0.002),
    ],
)
def test_the_percentile_covers_only_the_samples_since_the_last_reading(counts, expected):
    bounds = (0.001, 0.002, math.inf)
    found = percentile(tuple(zip(bounds, counts, strict=True)), tuple((bound, 1000) for bound in bounds))
    assert found == pytest.approx(expected)


def test_reads_are_added_up_and_writes_count_once_and_a_restarted_member_is_left_out():
    telemetry, view = RecordingTelemetry(), a_view()
    performance = Performance(telemetry, Mock())
    performance.measure(view, {each: reading(reads=600, writes=600) for each in "abc"})
    later = {each: reading(reads=1200, writes=900, watchers=5, failed_proposals=1) for each in "ab"}
    performance.measure(replace(view, observed_at=view.observed_at + 60), later | {"c": reading(lineage="2-0")})
    assert telemetry.gauges == {
        Metric.READS: 20,
        Metric.WRITES: 5,
        Metric.WATCHERS: 10,
        Metric.FAILED_PROPOSALS: 2,
        Metric.SLOW_WAL_SYNCS: 0,
    }


def test_memory_usage_is_the_highest_percentage_on_any_members_host():
    telemetry, view = RecordingTelemetry(), a_view()
    types = ("small", "large", "")
    instances = tuple(replace(each, instance_type=kind) for each, kind in zip(view.group.instances, types, strict=True))
    used = {
        f"http://{each.private_ip}:2379": reading(memory_bytes=size)
        for each, size in zip(instances, (75, 200, 900), strict=True)
    }
    performance = Performance(telemetry, {"small": 100, "large": 400}.__getitem__)
    performance.measure_memory(replace(view, group=replace(view.group, instances=instances)), used)
    assert telemetry.gauges == {Metric.MEMORY_USAGE: 75}
