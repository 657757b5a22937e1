"""The construct accepts CDK's value types in place of numbers and names."""

import json

import aws_cdk as cdk
import pytest
from aws_cdk import Duration, Size, assertions
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_logs as logs

from etcd_aws_cdk import EtcdCluster
from etcd_aws_cdk.arguments_generated import Arguments
from etcd_aws_cdk.settings.model import Settings
from etcd_aws_cdk.settings.parse import parse_settings
from etcd_aws_cdk.support.cdk_types import plain_value
from tests.support.templates import make_app

AMOUNTS = {
    "_mib_s": Size.mebibytes,
    "_mib": Size.mebibytes,
    "_gib": Size.gibibytes,
    "_s": Duration.seconds,
    "_min": Duration.minutes,
    "_hours": Duration.hours,
    "_days": Duration.days,
}
HINTED = [name for name, hint in Arguments.__annotations__.items() if "Duration" in str(hint) or "Size" in str(hint)]


def template(hours, **arguments):
    stack = cdk.Stack(make_app(), "Shop")
    EtcdCluster(stack, "orders", **arguments).grant_client(
        user="shop", admin=True, secret=True, certificate_hours=hours
    )
    return json.dumps(assertions.Template.from_stack(stack).to_json())


def test_the_template_is_the_same_as_with_plain_values():
    typed = template(
        Duration.days(30),
        instance_type=ec2.InstanceType.of(ec2.InstanceClass.M7G, ec2.InstanceSize.LARGE),
        quota_mib=Size.gibibytes(4),
        backup_retention_days=Duration.hours(24 * 100),
        log_retention_days=logs.RetentionDays.TWO_WEEKS,
    )

    assert typed == template(
        720, instance_type="m7g.large", quota_mib=4096, backup_retention_days=100, log_retention_days=14
    )


@pytest.mark.parametrize("name", HINTED)
def test_each_argument_reads_the_type_of_its_hint_in_its_own_unit(name):
    number = Settings.model_fields[name].default or (1024 if "mib" in name else 100)
    amount = next(make(number) for suffix, make in AMOUNTS.items() if name.endswith(suffix))

    assert getattr(parse_settings({f"etcd:{name}": plain_value(amount)}), name) == number


def test_retention_days_have_the_numbers_that_cdk_gives_them(stack):
    periods = [period for period in logs.RetentionDays if plain_value(period) != period.name]
    groups = [logs.LogGroup(stack, period.name, retention=period).node.default_child for period in periods]

    assert [plain_value(period) for period in periods] == [f"{group.retention_in_days}d" for group in groups]
    assert (
        tuple(group.retention_in_days for group in groups)
        == Settings.model_fields["log_retention_days"].annotation.__args__
    )


@pytest.mark.parametrize(
    ("name", "make", "shown"),
    [
        ("compaction_retention_hours", lambda: Duration.minutes(90), "'5400s'"),
        ("join_timeout_s", lambda: Duration.millis(300_500), "'300.5s'"),
        ("volume_gib", lambda: Size.mebibytes(30_000), "'30000MiB'"),
        ("quota_mib", lambda: Size.kibibytes(1024 * 1024 + 512), "'1024.5MiB'"),
        ("quota_mib", lambda: Duration.seconds(1024), "'1024s'"),
        ("log_retention_days", lambda: logs.RetentionDays.INFINITE, "'INFINITE'"),
        ("join_timeout_s", lambda: Duration.minutes(cdk.Token.as_number(cdk.Aws.NO_VALUE)), "a value that is unknown"),
        ("quota_mib", lambda: Size.gibibytes(cdk.Token.as_number(cdk.Aws.NO_VALUE)), "a value that is unknown"),
    ],
)
def test_a_value_that_does_not_fit_the_unit_is_refused(stack, name, make, shown):
    with pytest.raises(ValueError, match=f"etcd:{name}: got {shown}"):
        EtcdCluster(stack, "orders", **{name: make()})


def test_a_clients_certificate_needs_whole_hours(stack):
    with pytest.raises(ValueError, match=r"certificate_hours: got 1\.5, expected a whole number"):
        EtcdCluster(stack, "orders").grant_client(
            user="shop", admin=True, secret=True, certificate_hours=Duration.minutes(90)
        )


def test_a_clients_certificate_cannot_have_a_token_as_its_period(stack):
    period = Duration.days(cdk.Token.as_number(cdk.Aws.NO_VALUE))

    with pytest.raises(ValueError, match=r"certificate_hours: got .a CDK token., expected a whole number"):
        EtcdCluster(stack, "orders").grant_client(user="shop", admin=True, secret=True, certificate_hours=period)


def test_a_client_in_the_argument_clients_can_have_a_duration_too():
    client = {"user": "bank", "admin": True, "secret": True}

    typed = template(1, clients=[client | {"certificate_hours": Duration.days(30)}])

    assert typed == template(1, clients=[client | {"certificate_hours": 720}])


def test_a_fraction_of_a_minute_that_is_whole_seconds_is_accepted():
    assert parse_settings({"etcd:join_timeout_s": plain_value(Duration.minutes(8.2))}).join_timeout_s == 492
