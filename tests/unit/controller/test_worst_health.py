"""A run publishes the worst health that it has observed, although it ends when the members are back."""

import pytest

from etcd_aws_cluster.api.metrics import Metric
from tests.support.troubles import poll_every
from tests.world import formed

HEALTHY = {
    Metric.QUORUM_LOST: 0,
    Metric.QUORUM_AT_RISK: 0,
    Metric.HAS_LEADER: 1,
    Metric.HEALTHY_VOTERS: 3,
    Metric.FAILURE_TOLERANCE: 1,
}


@pytest.fixture(autouse=True)
def _rare_polls(monkeypatch: pytest.MonkeyPatch) -> None:
    poll_every(monkeypatch, 1)


def published_after_outage(*, members: int, down_s: float) -> dict[Metric, float]:
    world = formed()
    for member in world.followers()[:members]:
        world.flap(member, down_s=down_s, up_s=3600)

    assert world.run().reason == "SETTLED"
    assert not world.telemetry.outages, "the log reports only an outage that lasts"
    published = {metric: world.telemetry.gauges[metric] for metric in HEALTHY}

    world.run()
    assert {metric: world.telemetry.gauges[metric] for metric in HEALTHY} == HEALTHY
    return published


def test_a_voter_that_comes_back_during_the_run_counts_as_down() -> None:
    at_risk = {Metric.QUORUM_AT_RISK: 1, Metric.HEALTHY_VOTERS: 2, Metric.FAILURE_TOLERANCE: 0}
    assert published_after_outage(members=1, down_s=20) == HEALTHY | at_risk


def test_a_quorum_that_comes_back_during_the_run_counts_as_lost() -> None:
    published = published_after_outage(members=2, down_s=8)
    assert published[Metric.QUORUM_LOST] == 1
    assert published[Metric.HAS_LEADER] == 0


def test_an_election_is_no_lost_quorum() -> None:
    assert published_after_outage(members=2, down_s=2) == HEALTHY
