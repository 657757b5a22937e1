"""What a type checker must accept and reject in a user's app. ``make check`` runs mypy on this file.

mypy reports an ignored error that does not occur, so each ignored error is an assertion.
"""

from typing import assert_type

from aws_cdk import Duration, Size, Stack
from aws_cdk.aws_ec2 import InstanceType, IVpc, SecurityGroup
from aws_cdk.aws_iam import IRole
from aws_cdk.aws_logs import RetentionDays
from aws_cdk.aws_secretsmanager import ISecret

from etcd_aws_cdk import ETCDCluster, EtcdCluster  # type: ignore[attr-defined]  # noqa: F401 - a misspelled name


def dictionaries_and_lists_are_accepted(stack: Stack, vpc: IVpc) -> None:
    EtcdCluster(
        stack,
        "Orders",
        vpc=vpc,
        vpc_subnets={"subnet_group_name": "Private"},
        ca_trusted=[1, 2],
        tags={"team": "orders"},
        etcd_flags={"heartbeat-interval": 200, "metrics": "extensive"},
        client_roles={"orders-app": "orders", "patroni": None},
    )


def cdks_value_types_are_accepted_where_they_fit(stack: Stack) -> None:
    EtcdCluster(
        stack,
        "Orders",
        instance_type=InstanceType("m7g.large"),
        quota_mib=Size.gibibytes(4),
        backup_retention_days=Duration.days(365),
        log_retention_days=RetentionDays.ONE_YEAR,
    )
    EtcdCluster(stack, "Users", quota_mib=Duration.days(1))  # type: ignore[arg-type]


def a_misspelled_argument_is_rejected(stack: Stack) -> None:
    EtcdCluster(stack, "Orders", sizes=3)  # type: ignore[call-arg]


def only_a_client_with_a_secret_certainly_returns_one(cluster: EtcdCluster, role: IRole) -> None:
    assert_type(cluster.grant_client(user="shop", write=["/shop/"], secret=True), ISecret)
    assert_type(cluster.grant_client(role, "shop", write=["/shop/"]), ISecret | None)


def the_construct_always_has_a_security_group_for_clients(cluster: EtcdCluster) -> None:
    assert_type(cluster.client_security_group, SecurityGroup)
