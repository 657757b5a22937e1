"""More than one cluster in an app: who gets which settings, what is refused, and that nothing of two is the same.

Also tests lambda_src/etcd_aws_cluster/api/names.py.
"""

import itertools
import json
from collections.abc import Iterator
from typing import Any

import pytest

from etcd_aws_cdk.settings.clusters import clusters_from_context
from etcd_aws_cdk.settings.model import Settings, SettingsError
from etcd_aws_cdk.stack import EtcdClusterStack
from etcd_aws_cluster.api.names import stack_name
from tests.support.templates import make_app

NAMES = ["orders-1", "orders-11", "billing"]
BAD_SIZE = "etcd:size: got 4, expected one of 1, 3, 5, 7, 9 (an even size adds no fault tolerance)"
Template = dict[str, Any]


def read(*entries: object, **shared: object) -> tuple[Settings, ...]:
    return clusters_from_context({"etcd:clusters": list(entries), **{f"etcd:{k}": v for k, v in shared.items()}})


def refusal(*entries: object, **shared: object) -> list[str]:
    with pytest.raises(SettingsError) as refused:
        read(*entries, **shared)
    return str(refused.value).splitlines()


def test_without_a_list_there_is_one_cluster() -> None:
    (cluster,) = clusters_from_context({"etcd:cluster_name": "orders", "etcd:size": 5})
    assert (cluster.cluster_name, cluster.size) == ("orders", 5)


def test_an_entry_overrides_the_shared_settings() -> None:
    orders, users = read({"cluster_name": "orders", "size": 5}, {"cluster_name": "users"}, size=7, log_level="DEBUG")
    assert [(c.cluster_name, c.size, c.log_level) for c in (orders, users)] == [
        ("orders", 5, "DEBUG"),
        ("users", 7, "DEBUG"),
    ]


def test_the_list_may_be_a_json_string() -> None:
    text = '[{"cluster_name": "orders", "size": 5}, {"cluster_name": "users"}]'
    assert clusters_from_context({"etcd:clusters": text}) == read(*json.loads(text))


@pytest.mark.parametrize("raw", ["", "orders", "[", "{}", "[]", [], {}, 3, None, ["orders"], [[]]])
def test_anything_but_a_list_of_clusters_is_refused(raw: object) -> None:
    with pytest.raises(SettingsError) as refused:
        clusters_from_context({"etcd:clusters": raw})
    (line,) = str(refused.value).splitlines()
    assert line.startswith(f"etcd:clusters: got {raw!r}, expected a list such as [")


def test_an_error_in_one_entry_names_the_entry() -> None:
    assert refusal({"cluster_name": "orders", "size": 4}, {"cluster_name": "users", "sizes": 3}) == [
        "etcd:clusters, entry 1 (orders): " + BAD_SIZE,
        "etcd:clusters, entry 2 (users): etcd:sizes: no such setting; did you mean etcd:size?",
    ]


def test_an_invalid_shared_setting_is_reported_once() -> None:
    assert refusal({"cluster_name": "orders"}, {"cluster_name": "users", "size": 4}, log_level="LOUD") == [
        "etcd:log_level: got 'LOUD', expected one of DEBUG, INFO, WARNING, ERROR",
        "etcd:clusters, entry 2 (users): " + BAD_SIZE,
    ]


def test_a_shared_setting_may_depend_on_a_setting_in_an_entry() -> None:
    (cluster,) = read({"cluster_name": "orders", "etcd_url": "s3://archives/etcd.tar.gz"}, egress="endpoints")
    assert cluster.egress == "endpoints"


@pytest.mark.parametrize("second", ["orders", "Orders"])
def test_cluster_names_must_differ_in_more_than_case(second: str) -> None:
    (line,) = refusal({"cluster_name": "orders"}, {"cluster_name": "users"}, {"cluster_name": second})
    assert "'orders' in the entries 1, 3" in line


def test_each_entry_needs_its_own_name() -> None:
    assert refusal({"size": 5}, cluster_name="orders") == [
        "etcd:cluster_name: got 'orders', expected nothing, because each entry of etcd:clusters has its own name",
        "etcd:clusters, entry 1: no cluster_name, expected one in each entry",
    ]


def test_keys_in_entries_have_no_prefix() -> None:
    (line,) = refusal({"cluster_name": "orders", "etcd:size": 5})
    assert line == 'etcd:clusters, entry 1 (orders): got the key etcd:size, expected it without the prefix "etcd:"'


NO_INTERNET = {"auth": True, "vpc_id": "vpc-01234567", "egress": "endpoints", "etcd_url": "s3://archives/etcd.tar.gz"}


def test_only_one_cluster_can_create_endpoints_in_a_shared_vpc() -> None:
    lines = refusal(
        {"cluster_name": "orders", "create_vpc_endpoints": "all"},
        {"cluster_name": "users", "create_vpc_endpoints": "ec2,ssm"},
        **NO_INTERNET,
    )
    assert [line.partition(" in vpc-01234567")[0] for line in lines] == [
        f"etcd:create_vpc_endpoints: got {name} for each of orders, users" for name in ("ssm", "ec2")
    ]
    read({"cluster_name": "orders", "create_vpc_endpoints": "all"}, {"cluster_name": "users"}, **NO_INTERNET)


def test_only_clusters_in_separate_subnets_can_each_create_an_endpoint_for_s3() -> None:
    orders = {"cluster_name": "orders", "create_vpc_endpoints": "all", "subnet_ids": "subnet-aaaa0001"}
    users = {"cluster_name": "users", "create_vpc_endpoints": "s3"}
    read(orders, users | {"subnet_ids": "subnet-bbbb0001"}, **NO_INTERNET)
    for overlapping in (users, users | {"subnet_ids": "subnet-aaaa0001,subnet-bbbb0001"}):
        (line,) = refusal(orders, overlapping, **NO_INTERNET)
        assert "got s3 for each of orders, users" in line


def test_each_cluster_name_has_a_valid_stack_name() -> None:
    odd = [stack_name(name) for name in ("a.b", "a_b", "a-b", "a--b", ".a.b", "x" * 120, "x" * 121)]
    assert len(set(odd)) == len(odd)
    assert all(len(name) <= 128 and name.replace("-", "").isalnum() for name in odd)
    assert stack_name("orders") == "etcd-aws-cluster-orders"


@pytest.fixture(scope="module")
def several() -> dict[str, Template]:
    """The templates of several clusters in one app."""
    context = {"etcd:clusters": [{"cluster_name": name} for name in NAMES]}
    app = make_app(context)
    for settings in clusters_from_context(app.node.get_all_context()):
        EtcdClusterStack(app, stack_name(settings.cluster_name), settings=settings)
    assembly = app.synth()
    return {name: assembly.get_stack_by_name(f"etcd-aws-cluster-{name}").template for name in NAMES}


def test_each_cluster_has_a_stack_of_its_own(
    several: dict[str, Template],
) -> None:
    for template in several.values():
        types = [body["Type"] for body in template["Resources"].values()]
        assert types.count("AWS::Lambda::Function") == 9
        assert types.count("AWS::SQS::Queue") == 2
        assert types.count("AWS::AutoScaling::AutoScalingGroup") == 1


def test_no_two_clusters_use_the_same_name(several: dict[str, Template]) -> None:
    chosen = {name: set(_chosen_names(template)) for name, template in several.items()}
    assert {key for key, _ in chosen["orders-1"]} >= {"AutoScalingGroupName", "MessageGroupId"}
    for one, other in itertools.combinations(chosen.values(), 2):
        assert not one & other


def test_no_template_mentions_another_cluster(several: dict[str, Template]) -> None:
    for name, template in several.items():
        words = set(_words(template))
        assert name in words
        assert not words & (set(NAMES) - {name})


# What names a thing in the account and is not made up by CloudFormation from the stack's name.
_KEYS = {
    "AlarmName",
    "AutoScalingGroupName",
    "DashboardName",
    "Export",
    "FunctionName",
    "LaunchTemplateName",
    "LogGroupName",
    "MessageGroupId",
    "QueueName",
    "RoleName",
    "TopicName",
}


def _chosen_names(value: Any, key: str = "") -> Iterator[tuple[str, str]]:
    """Every name by its key; a lifecycle hook's is of its group."""
    if isinstance(value, dict):
        for each, part in value.items():
            yield from _chosen_names(part, each)
    elif isinstance(value, list):
        for part in value:
            yield from _chosen_names(part, key)
    elif key in _KEYS:
        yield key, str(value)


def _words(value: Any) -> Iterator[str]:
    """Every word of every text, so that orders-1 is not found in orders-11."""
    for text in _texts(value):
        yield from "".join(c if c.isalnum() or c == "-" else " " for c in text).split()


def _texts(value: Any) -> Iterator[str]:
    if isinstance(value, dict):
        for part in value.values():
            yield from _texts(part)
    elif isinstance(value, list):
        for part in value:
            yield from _texts(part)
    elif isinstance(value, str):
        yield value
