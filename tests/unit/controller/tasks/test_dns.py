"""Which voters have a DNS name, and when the controller calls Route 53."""

import pytest

from etcd_aws_cluster.aws.route53 import wanted_records
from etcd_aws_cluster.controller.tasks.dns import DnsSync
from etcd_aws_cluster.controller.tasks.setup import UnfinishedSetup
from etcd_aws_cluster.core.errors import AwsError, NameTakenError
from etcd_aws_cluster.core.observation.view import View
from tests.builders import a_cohort_record, a_member, a_view, an_instance
from tests.fakes.fake_clock import FakeClock
from tests.support.aws_stubs import scripted
from tests.support.dns_zone import (
    DOMAIN,
    NAME,
    REMOVAL_OF_VOTER_3,
    ROUTE53,
    a_record_set,
    expect_changes,
    expect_listing,
    records_of,
)

LEAVING = "Terminating:Wait"


@pytest.mark.parametrize(
    ("view", "voters"),
    [
        pytest.param(a_view(), (1, 2, 3), id="all voters"),
        pytest.param(a_view(silent=[3]), (1, 2, 3), id="one does not answer, the others prove that it votes"),
        pytest.param(
            a_view([an_instance(1), an_instance(2)], members=[a_member(1), a_member(2, learner=True)]),
            (1,),
            id="a learner has no name",
        ),
        pytest.param(
            a_view([an_instance(1), an_instance(2), an_instance(3, LEAVING)]), (1, 2), id="a leaving voter has none"
        ),
        pytest.param(a_view([an_instance(n, LEAVING) for n in (1, 2, 3)]), (1, 2, 3), id="all leave"),
        pytest.param(
            a_view([an_instance(1), an_instance(2), an_instance(3, ec2="shutting-down")]),
            (1, 2),
            id="an instance that ends has none, for its address may be another's soon",
        ),
    ],
)
def test_clients_find_the_voters_that_stay(view: View, voters: tuple[int, ...]) -> None:
    assert list(wanted_records(view, DOMAIN, ("https",), 2379)) == records_of(*voters)


@pytest.mark.parametrize(
    "view",
    [
        pytest.param(a_view(silent=[1, 2]), id="no quorum"),
        pytest.param(a_view([]), id="no instances"),
        pytest.param(a_view(no_record=True), id="no record"),
        pytest.param(a_view(record=a_cohort_record([1, 2, 3])), id="a cluster is forming"),
    ],
)
def test_the_zone_does_not_change_while_the_voters_are_unknown(view: View) -> None:
    with scripted(ROUTE53):
        DnsSync(route53=ROUTE53, domain=DOMAIN, schemes=("https",), port=2379, clock=FakeClock()).run(view)


def test_route_53_is_called_after_changes_and_every_ten_minutes() -> None:
    clock = FakeClock()
    with scripted(ROUTE53) as route53:
        sync = DnsSync(route53=ROUTE53, domain=DOMAIN, schemes=("https",), port=2379, clock=clock)
        route53.add_client_error("list_resource_record_sets", "Throttling")
        with pytest.raises(AwsError):
            sync.run(a_view())
        sync.run(a_view())  # no call yet
        clock.sleep(30)
        expect_listing(route53)
        expect_changes(route53, *(("CREATE", each) for each in records_of(1, 2, 3)))
        sync.run(a_view())
        sync.run(a_view())
        expect_listing(route53, *records_of(1, 2, 3))
        clock.sleep(600)
        sync.run(a_view())
        expect_listing(route53, *records_of(1, 2, 3))
        expect_changes(route53, *REMOVAL_OF_VOTER_3)
        sync.run(a_view([an_instance(1), an_instance(2), an_instance(3, LEAVING)]))


def test_a_new_cluster_gets_its_name_only_once_it_is_protected_and_later_changes_never_wait():
    is_protected = [False, True, False]
    with scripted(ROUTE53) as route53:
        facts = {"schemes": ("https",), "port": 2379, "clock": FakeClock(), "may_begin": lambda _: is_protected.pop(0)}
        sync = DnsSync(route53=ROUTE53, domain=DOMAIN, **facts)
        expect_listing(route53, *records_of(7, 8, 9))
        sync.run(a_view())
        expect_listing(route53)
        expect_changes(route53, *(("CREATE", each) for each in records_of(1, 2, 3)))
        sync.run(a_view())
        expect_listing(route53, *records_of(1, 2, 3))
        expect_changes(route53, *REMOVAL_OF_VOTER_3)
        sync.run(a_view([an_instance(1), an_instance(2), an_instance(3, LEAVING)]))


def test_the_name_is_missing_until_it_points_to_the_current_voters():
    pending = UnfinishedSetup(pending=[f"the DNS name {NAME} does not point to the members yet"])
    is_protected = [False, True]
    with scripted(ROUTE53) as route53:
        facts = {"schemes": ("https",), "port": 2379, "clock": FakeClock(), "may_begin": lambda _: is_protected.pop(0)}
        sync = DnsSync(route53=ROUTE53, domain=DOMAIN, **facts)
        assert sync.missing(a_view()) == pending

        expect_listing(route53, *records_of(7, 8, 9))
        sync.run(a_view())
        assert sync.missing(a_view()) == pending

        expect_listing(route53)
        expect_changes(route53, *(("CREATE", each) for each in records_of(1, 2, 3)))
        sync.run(a_view())
        assert sync.missing(a_view()) == UnfinishedSetup()
        assert sync.missing(a_view([an_instance(1), an_instance(2), an_instance(3, LEAVING)])) == pending


def test_a_failed_call_is_reported_as_pending_and_a_taken_name_as_a_problem():
    clock = FakeClock()
    with scripted(ROUTE53) as route53:
        sync = DnsSync(route53=ROUTE53, domain=DOMAIN, schemes=("https",), port=2379, clock=clock)
        route53.add_client_error("list_resource_record_sets", "Throttling")
        with pytest.raises(AwsError):
            sync.run(a_view())
        (pending,) = sync.missing(a_view()).pending
        assert "may not point to the members" in pending
        assert "Throttling" in pending

        clock.sleep(30)
        expect_listing(route53, a_record_set(NAME, "A", "10.1.1.1"))
        with pytest.raises(NameTakenError) as taken:
            sync.run(a_view())
        assert sync.missing(a_view()) == UnfinishedSetup(problems=[str(taken.value)])

        clock.sleep(30)
        expect_listing(route53, *records_of(1, 2, 3))
        sync.run(a_view())
        assert not sync.missing(a_view([an_instance(1), an_instance(2), an_instance(3, LEAVING)])).problems
