"""The acceptance test neither publishes nor deletes the logs of a user's cluster with a similar name."""

import pytest

from acceptance.cluster_deleter import ClusterDeleter
from acceptance.logs import LogReader
from acceptance.names import CLIENT_STACK, CLUSTER, PROBE_NAME, STACK
from etcd_aws_cluster.api.names import member_log_group, stack_name


def signer_log(cluster):
    return f"{stack_name(cluster)}-SignerLog0A1B2C3D-x7Yz"


OWN_GROUPS = [
    signer_log(CLUSTER),
    member_log_group(CLUSTER),
    f"{CLIENT_STACK}-ShopLog0A1B2C3D-x7Yz",
    f"/aws/lambda/{PROBE_NAME}-Function-x7Yz",
]


@pytest.fixture(params=[f"{CLUSTER}-eu", f"{CLUSTER}-EU", f"{CLUSTER}2", f"shop-{CLUSTER}"])
def shared_account(request, account):
    names = [*OWN_GROUPS, signer_log(request.param), member_log_group(request.param)]
    account.aws.describe_log_groups.return_value = {"logGroups": [{"logGroupName": name} for name in names]}
    account.aws.filter_log_events.return_value = {
        "events": [{"timestamp": 0, "logStreamName": "i-1", "message": "failed"}]
    }
    return account


def test_only_the_runs_logs_are_saved(shared_account):
    summaries = dict(LogReader(shared_account.aws, since_s=0).read())
    assert [title.removeprefix("i-1 in ") for title in summaries] == OWN_GROUPS


def test_only_the_clusters_retained_logs_are_deleted(shared_account):
    ClusterDeleter(shared_account, workspace=None).delete(CLUSTER, STACK)
    shared_account.aws.delete_log_group.assert_called_once_with(logGroupName=signer_log(CLUSTER))
