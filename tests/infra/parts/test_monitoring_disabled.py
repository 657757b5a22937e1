"""What ``monitoring=false`` leaves out of the stack, and what it must not change."""

import json
import re

import aws_cdk as cdk
import pytest

from etcd_aws import cost
from etcd_aws.commands.template.content import count_resources
from etcd_aws_cdk import EtcdCluster
from etcd_aws_cdk.settings.model import SettingsError
from etcd_aws_cdk.settings.recommended import MEMBERSHIP_ONLY
from etcd_aws_cdk.settings.rules import read_settings
from etcd_aws_cluster.api.handlers import Handler
from etcd_aws_cluster.api.metrics import Metric
from etcd_aws_cluster.runtime import telemetry
from etcd_aws_cluster.runtime.settings import FunctionSettings
from etcd_aws_cluster.status.function import _firing_alarms
from tests.support.templates import (
    ATTACHED,
    SOMEWHERE,
    UNBUNDLED,
    check_with_cdk_nag,
    function,
    lint,
    needed_by,
    of_type,
    only,
    synthesize,
    text,
)

WITHOUT_MONITORING = {"etcd:monitoring": False}
ONLY_MEMBERSHIP = ATTACHED | {f"etcd:{name}": value for name, value in MEMBERSHIP_ONLY.items()}


@pytest.fixture(scope="module")
def unmonitored():
    return synthesize(WITHOUT_MONITORING)


@pytest.fixture(scope="module")
def membership_only():
    return check_with_cdk_nag(ONLY_MEMBERSHIP, env=SOMEWHERE)


def environment_of(template, handler):
    variables = function(template, handler)["Environment"]["Variables"]
    return {name: text(value) for name, value in variables.items()}


def test_only_alarms_the_dashboard_and_the_dead_letter_queue_are_left_out(template, unmonitored):
    left_out = template["Resources"].keys() - unmonitored["Resources"].keys()

    prefixes = ("Monitoring", "Dashboard", "ControllerDeadLetters")
    assert left_out == {name for name in template["Resources"] if name.startswith(prefixes)}
    assert unmonitored["Resources"].keys() <= template["Resources"].keys()
    assert "AWS::CloudWatch" not in json.dumps(unmonitored)


@pytest.mark.parametrize(
    "resource_type", ["AWS::EC2::LaunchTemplate", "AWS::AutoScaling::AutoScalingGroup", "Custom::EtcdGuard"]
)
def test_the_members_their_update_policy_and_the_guard_stay_the_same(template, unmonitored, resource_type):
    def without_order(resources):
        return {name: body | {"DependsOn": None} for name, body in resources.items()}

    assert without_order(of_type(unmonitored, resource_type)) == without_order(of_type(template, resource_type))


def test_enabling_monitoring_invokes_the_backup_function_so_that_its_alarms_get_a_first_value(template, unmonitored):
    def trigger(stack):
        resources = of_type(stack, "Custom::EtcdSnapshot").values()
        (properties,) = (resource["Properties"] for resource in resources if "Update" in resource["Properties"]["On"])
        return properties.get("monitoring")

    assert (trigger(unmonitored), trigger(template)) == ("false", None)


def test_the_lag_of_a_backup_copy_is_not_measured():
    assert "CopySchedule" not in json.dumps(synthesize(WITHOUT_MONITORING | {"etcd:backup_copy": "copy"}))


def test_messages_of_failed_runs_expire_after_five_attempts(unmonitored):
    queue = only(unmonitored, "AWS::SQS::Queue")
    assert queue["MessageRetentionPeriod"] == 5 * queue["VisibilityTimeout"]


@pytest.mark.parametrize("handler", [Handler.CONTROLLER, Handler.BACKUP])
def test_no_function_publishes_a_metric(template, unmonitored, handler, monkeypatch, capsys):
    def output_of_a_run(stack):
        for name, value in environment_of(stack, handler).items():
            monkeypatch.setenv(name, value)
        telemetry.publish(Metric.VOTERS, 3)
        telemetry.metrics.flush_metrics()
        telemetry.metrics.clear_metrics()
        return capsys.readouterr().out

    monkeypatch.setattr(telemetry.metrics.provider, "namespace", "EtcdAwsCluster")
    assert "CloudWatchMetrics" in output_of_a_run(template)
    assert output_of_a_run(unmonitored) == ""


def test_the_status_does_not_call_cloudwatch_which_the_vpc_may_not_reach(unmonitored):
    settings = FunctionSettings.from_environment(environment_of(unmonitored, Handler.STATUS))
    assert _firing_alarms(None, settings) == ((), "")


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("alarm_email", "you@example.com"),
        ("alarm_topic_arn", "arn:aws:sns:eu-west-1:111122223333:on-call"),
        ("working_hours", "Mon-Fri 7:00-19:00"),
        ("restore_lost_cluster", True),
    ],
)
def test_a_setting_that_relies_on_alarms_is_refused(name, value):
    read_settings({f"etcd:{name}": value})

    with pytest.raises(SettingsError, match=f"^etcd:{name}: got .*, because etcd:monitoring is false and .*alarm"):
        read_settings(WITHOUT_MONITORING | {f"etcd:{name}": value})


def test_the_construct_has_no_alarms_and_refuses_to_name_a_metric(tmp_path):
    stack = cdk.Stack(cdk.App(context=UNBUNDLED, outdir=str(tmp_path)), "Shop")
    cluster = EtcdCluster(stack, "orders", monitoring=False)

    assert cluster.alarms == []
    with pytest.raises(SettingsError, match="expected a cluster with monitoring=True"):
        cluster.metric("Voters")


def test_the_stack_for_membership_only_is_valid(membership_only, tmp_path):
    lint(membership_only, tmp_path)


def test_membership_only_has_no_function_that_it_never_invokes(membership_only):
    functions = of_type(membership_only, "AWS::Lambda::Function").values()
    handlers = {resource["Properties"]["Handler"] for resource in functions}
    assert handlers == {Handler.CONTROLLER, Handler.PREFLIGHT, Handler.STATUS, Handler.REPAIR}


def test_the_hooks_wait_for_the_security_group_rule_and_both_preflight_steps(membership_only):
    for hook in of_type(membership_only, "AWS::AutoScaling::LifecycleHook"):
        earlier = {membership_only["Resources"][name]["Type"] for name in needed_by(membership_only, hook)}
        assert earlier >= {"AWS::EC2::SecurityGroupIngress", "Custom::EtcdAccountCheck", "Custom::EtcdRehearsal"}


def test_membership_only_costs_less_than_the_dollar_that_the_readme_promises(membership_only):
    *rows, _rounded_total = cost.describe(count_resources(membership_only), read_settings(ONLY_MEMBERSHIP))

    prices = [float(price) for price in re.findall(r"\$([\d.]+)", "\n".join(rows))]
    assert 0 < sum(prices) < 1
