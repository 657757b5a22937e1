"""With all recommendations of ``init``, a cluster gets through a year with a person only to deploy a newer etcd."""

from random import Random

import pytest

from etcd_aws.commands.init.account_limits import Advice
from etcd_aws.commands.init.unattended import recommendations
from etcd_aws_cluster.api.snapshots import KEPT_DAYS
from lab.paths import ROOT
from tests.infra.year import events
from tests.infra.year.calendar import RECOMMENDED, simulate, start_cluster


def test_a_year_needs_a_person_only_to_deploy_a_newer_etcd():
    """This is one test, so that parallel workers do not each simulate the year."""
    year = simulate()
    print(year)  # noqa: T201 - pytest shows it after a failure

    assert year.writes > 1000
    assert (year.rejected_writes, year.lost_writes, year.unrestorable_writes) == (0, 0, 0)
    assert not year.pages
    assert {intervention.alarm for intervention in year.interventions} == {"EtcdOutdated"}
    assert all(firing.ended_day for firing in year.firings), "each ticket clears"
    assert year.longest_gap_s < 90, "docs/backups.md promises an RPO of about one minute"
    assert 512 < year.slowest_sync_ms < 1024, "the controller has seen the slow disk"

    first, last = year.inventories[0], year.inventories[-1]
    # S3 counts the days from the next snapshot of the same kind. Deployments take one at least every five weeks.
    assert year.largest.oldest_object_days <= max(KEPT_DAYS.values()) + 5 * 7 + 1
    assert last.instances == first.instances
    assert year.largest.parameters == first.parameters
    assert year.largest.parameter_bytes < 2 * first.parameter_bytes

    manual = (ROOT / "docs" / "contributing" / "lab.md").read_text(encoding="utf-8")
    for name, value in year.figures().items():
        assert f"| {name} | {value} |" in manual


def test_init_recommends_nothing_that_the_simulated_cluster_lacks():
    assert not list(recommendations(RECOMMENDED, Advice(changes={}, messages=(), knows_limits=True)))


@pytest.fixture
def cluster():
    with start_cluster(Random(0)) as cluster:  # noqa: S311 - not for security
        yield cluster


def test_the_simulation_reports_a_page(cluster):
    cluster.world.pause(minutes=60)
    cluster.world.stop_for_good(cluster.world.group.in_service()[0])

    cluster.run_minutes(16)

    assert [page.alarm for page in cluster.report.pages] == ["QuorumAtRisk"]


def test_the_simulation_reports_backups_that_have_stopped(cluster):
    cluster.run_minutes(2)
    cluster.runs_backups = False

    cluster.wait_until(cluster.now + 2 * 24 * 3600)
    cluster.try_restore()
    events.work_on_tickets(cluster)

    assert cluster.report.longest_gap_s > 3600
    assert cluster.report.unrestorable_writes > 0
    assert "BackupOverdue" in {intervention.alarm for intervention in cluster.report.interventions}
