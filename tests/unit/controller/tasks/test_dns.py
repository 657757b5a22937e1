"""The cluster's DNS names: which voters have one, and the calls to Route 53."""

from __future__ import annotations

from typing import Any
from unittest.mock import MagicMock, Mock

import pytest
from botocore.stub import Stubber

from etcd_aws_cluster.aws.route53 import Domain, shorten_negative_caching, wanted_records, write_records
from etcd_aws_cluster.controller.tasks.dns import DnsSync
from etcd_aws_cluster.controller.tasks.setup import Missing
from etcd_aws_cluster.core.errors import AwsError, NameTakenError
from etcd_aws_cluster.core.observation.view import View
from etcd_aws_cluster.deployment import dns_cleanup
from etcd_aws_cluster.deployment.dns_cleanup import delete_records
from tests.builders import a_cohort_record, a_member, a_view, an_instance, iid, ip
from tests.fakes.fake_clock import FakeClock
from tests.support.aws_stubs import SESSION, scripted

ROUTE53 = SESSION.client("route53")

NAME = "orders.etcd.internal"
DOMAIN = Domain(zone_id="Z0123456789ABC", name=NAME, owner="111122223333/eu-west-1/orders")
MARK = '"etcd-aws-cluster 111122223333/eu-west-1/orders"'

Record = Any  # a record set in Route 53's form


def a_record(name: str, kind: str, *values: str) -> Record:
    return {"Name": f"{name}.", "Type": kind, "TTL": 30, "ResourceRecords": [{"Value": value} for value in values]}


def records_of(*ns: int) -> list[Record]:
    """What clients of these voters need, by https."""
    return [
        a_record(NAME, "TXT", MARK),
        a_record(NAME, "A", *(ip(n) for n in ns)),
        *(a_record(f"{iid(n)}.{NAME}", "A", ip(n)) for n in ns),
        a_record(f"_etcd-client-ssl._tcp.{NAME}", "SRV", *(f"0 0 2379 {iid(n)}.{NAME}." for n in ns)),
    ]


LEAVING = "Terminating:Wait"
WITHOUT_3 = [
    ("DELETE", a_record(f"{iid(3)}.{NAME}", "A", ip(3))),
    *(("UPSERT", each) for each in records_of(1, 2) if not each["Name"].startswith("i-") and each["Type"] != "TXT"),
]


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


def lists(route53: Stubber, *found: Record) -> None:
    """Have Route 53 list these records, and one of a neighbour after them."""
    listed = {"ResourceRecordSets": [*found, a_record("web.internal", "A", "10.9.9.9")], "IsTruncated": False}
    asked = {"HostedZoneId": DOMAIN.zone_id, "StartRecordName": NAME}
    route53.add_response("list_resource_record_sets", listed | {"MaxItems": "300"}, asked)


def takes(route53: Stubber, *changes: tuple[str, Record]) -> None:
    """Have Route 53 expect exactly these changes."""
    batch = {"Changes": [{"Action": action, "ResourceRecordSet": record} for action, record in changes]}
    info = {"Id": "C1", "Status": "PENDING", "SubmittedAt": "2026-12-17T00:00:00Z"}
    asked = {"HostedZoneId": DOMAIN.zone_id, "ChangeBatch": batch}
    route53.add_response("change_resource_record_sets", {"ChangeInfo": info}, asked)


OTHERS = [
    a_record(NAME, "SOA", "ns-0.awsdns-00.com. awsdns-hostmaster.amazon.com. 1 7200 900 1209600 86400"),
    {"Name": f"{NAME}.", "Type": "NS", "TTL": 300, "ResourceRecords": [{"Value": "ns-0.awsdns-00.com."}]},
    a_record(f"www.{NAME}", "A", "10.1.1.1"),
    a_record(f"_etcd-server._tcp.{NAME}", "SRV", "0 0 2380 other."),
]


def test_a_change_is_one_batch_that_does_not_touch_other_records() -> None:
    with scripted(ROUTE53) as route53:
        lists(route53, *records_of(1, 2, 3), *OTHERS)
        takes(route53, *WITHOUT_3)
        write_records(ROUTE53, DOMAIN, records_of(1, 2))


SOA = a_record(NAME, "SOA", "ns-1536.awsdns-00.co.uk. awsdns-hostmaster.amazon.com. 1 7200 900 1209600 86400")


def lists_soa(route53, ttl_s):
    listed = {"ResourceRecordSets": [SOA | {"TTL": ttl_s}], "IsTruncated": False, "MaxItems": "1"}
    asked = {"HostedZoneId": DOMAIN.zone_id, "StartRecordName": NAME, "StartRecordType": "SOA", "MaxItems": "1"}
    route53.add_response("list_resource_record_sets", listed, asked)


@pytest.fixture
def deploy(monkeypatch):
    """Send a request to the custom resource, and check that it succeeds and is not replaced."""
    respond = Mock()
    monkeypatch.setattr("etcd_aws_cluster.aws.custom_resource.respond", respond)
    monkeypatch.setattr("boto3.client", lambda _: ROUTE53)

    def send(request_type, **more_properties):
        properties = {"ZoneId": DOMAIN.zone_id, "Domain": NAME, "Owner": DOMAIN.owner, **more_properties}
        request = {"RequestType": request_type, "ResourceProperties": properties}
        dns_cleanup.handle(request, None)
        # With another ID, CloudFormation would have the running cluster's records deleted.
        respond.assert_called_once_with(request, physical_id=f"{DOMAIN.zone_id}/{NAME}", problem="")

    return send


@pytest.mark.parametrize("request_type", ["Create", "Update"])
def test_missing_names_of_the_stacks_own_zone_are_cached_for_30_seconds(deploy, request_type):
    with scripted(ROUTE53) as route53:
        lists_soa(route53, 900)
        takes(route53, ("UPSERT", SOA | {"TTL": 30}))
        deploy(request_type, OwnZone="true")


def test_the_ttl_is_lowered_once_the_new_permission_works(deploy, monkeypatch):
    monkeypatch.setattr(dns_cleanup, "time", FakeClock())
    with scripted(ROUTE53) as route53:
        route53.add_client_error("list_resource_record_sets", "AccessDenied")
        lists_soa(route53, 900)
        takes(route53, ("UPSERT", SOA | {"TTL": 30}))
        deploy("Create", OwnZone="true")


def test_a_shorter_negative_caching_is_kept():
    with scripted(ROUTE53) as route53:
        lists_soa(route53, 5)
        shorten_negative_caching(ROUTE53, DOMAIN)


def test_the_soa_record_of_an_existing_zone_is_not_changed(deploy, monkeypatch):
    route53 = MagicMock()
    monkeypatch.setattr("boto3.client", lambda _: route53)

    deploy("Create")

    assert route53.mock_calls == []


def test_a_deployment_succeeds_if_the_soa_record_cannot_be_changed(deploy, monkeypatch):
    monkeypatch.setattr(dns_cleanup, "time", FakeClock())
    with scripted(ROUTE53) as route53:
        for _ in range(7):  # every 5 seconds for half a minute
            lists_soa(route53, 900)
            route53.add_client_error("change_resource_record_sets", "AccessDenied")
        deploy("Update", OwnZone="true")


def test_all_records_of_a_deleted_stack_are_deleted() -> None:
    with scripted(ROUTE53) as route53:
        lists(route53, *records_of(1, 2), *OTHERS)
        takes(route53, *(("DELETE", each) for each in records_of(1, 2)))
        assert delete_records(ROUTE53, DOMAIN) is None


@pytest.mark.parametrize(("error", "is_in_the_way"), [("NoSuchHostedZone", False), ("Throttling", True)])
def test_a_stack_can_be_deleted_after_its_zone(error: str, *, is_in_the_way: bool) -> None:
    with scripted(ROUTE53) as route53:
        route53.add_client_error("list_resource_record_sets", error)
        assert (error in (delete_records(ROUTE53, DOMAIN) or "")) == is_in_the_way


@pytest.mark.parametrize("owners", [[], [a_record(NAME, "TXT", '"etcd-aws-cluster 111122223333/us-east-1/orders"')]])
def test_records_of_another_owner_are_not_changed(owners: list[Record]) -> None:
    with scripted(ROUTE53) as route53:
        lists(route53, *owners, a_record(NAME, "A", "10.1.1.1"))
        with pytest.raises(NameTakenError, match=MARK):
            write_records(ROUTE53, DOMAIN, records_of(1))


def test_an_owner_record_in_the_pre_release_format_is_accepted_and_rewritten() -> None:
    old = a_record(NAME, "TXT", '"etcd-aws-cluster arn:aws:autoscaling:eu-west-1:111122223333:orders"')
    with scripted(ROUTE53) as route53:
        lists(route53, old, *(each for each in records_of(1) if each["Type"] != "TXT"))
        takes(route53, ("UPSERT", a_record(NAME, "TXT", MARK)))
        write_records(ROUTE53, DOMAIN, records_of(1))


def test_route_53_is_called_after_changes_and_every_ten_minutes() -> None:
    clock = FakeClock()
    with scripted(ROUTE53) as route53:
        sync = DnsSync(route53=ROUTE53, domain=DOMAIN, schemes=("https",), port=2379, clock=clock)
        route53.add_client_error("list_resource_record_sets", "Throttling")
        with pytest.raises(AwsError):
            sync.run(a_view())
        sync.run(a_view())  # no call yet
        clock.sleep(30)
        lists(route53)
        takes(route53, *(("CREATE", each) for each in records_of(1, 2, 3)))
        sync.run(a_view())
        sync.run(a_view())
        lists(route53, *records_of(1, 2, 3))
        clock.sleep(600)
        sync.run(a_view())
        lists(route53, *records_of(1, 2, 3))
        takes(route53, *WITHOUT_3)
        sync.run(a_view([an_instance(1), an_instance(2), an_instance(3, LEAVING)]))


def test_a_new_cluster_gets_its_name_only_once_it_is_protected_and_later_changes_never_wait():
    is_protected = [False, True, False]
    with scripted(ROUTE53) as route53:
        facts = {"schemes": ("https",), "port": 2379, "clock": FakeClock(), "may_begin": lambda _: is_protected.pop(0)}
        sync = DnsSync(route53=ROUTE53, domain=DOMAIN, **facts)
        lists(route53, *records_of(7, 8, 9))
        sync.run(a_view())
        lists(route53)
        takes(route53, *(("CREATE", each) for each in records_of(1, 2, 3)))
        sync.run(a_view())
        lists(route53, *records_of(1, 2, 3))
        takes(route53, *WITHOUT_3)
        sync.run(a_view([an_instance(1), an_instance(2), an_instance(3, LEAVING)]))


def test_the_name_is_missing_until_it_points_to_the_current_voters():
    pending = Missing(pending=[f"the DNS name {NAME} does not point to the members yet"])
    is_protected = [False, True]
    with scripted(ROUTE53) as route53:
        facts = {"schemes": ("https",), "port": 2379, "clock": FakeClock(), "may_begin": lambda _: is_protected.pop(0)}
        sync = DnsSync(route53=ROUTE53, domain=DOMAIN, **facts)
        assert sync.missing(a_view()) == pending

        lists(route53, *records_of(7, 8, 9))
        sync.run(a_view())
        assert sync.missing(a_view()) == pending

        lists(route53)
        takes(route53, *(("CREATE", each) for each in records_of(1, 2, 3)))
        sync.run(a_view())
        assert sync.missing(a_view()) == Missing()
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
        lists(route53, a_record(NAME, "A", "10.1.1.1"))
        with pytest.raises(NameTakenError) as taken:
            sync.run(a_view())
        assert sync.missing(a_view()) == Missing(problems=[str(taken.value)])

        clock.sleep(30)
        lists(route53, *records_of(1, 2, 3))
        sync.run(a_view())
        assert not sync.missing(a_view([an_instance(1), an_instance(2), an_instance(3, LEAVING)])).problems
