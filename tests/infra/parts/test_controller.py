"""The controller, its queue and its events."""

from datetime import timedelta
from typing import Any

from etcd_aws_cdk.settings.rules import read_settings
from etcd_aws_cdk.support.environment import function_environment
from etcd_aws_cluster.api.handlers import Handler
from etcd_aws_cluster.core.facts.policy import Policy
from etcd_aws_cluster.runtime.settings import FunctionSettings
from tests.support.templates import function, of_type, only, settings_of, synthesize, text

Template = dict[str, Any]


def queues(template: Template) -> tuple[str, str]:
    """Logical ids of the queue and of its dead-letter queue."""
    found = of_type(template, "AWS::SQS::Queue")
    (main,) = (name for name, queue in found.items() if "RedrivePolicy" in queue["Properties"])
    (dead,) = found.keys() - {main}
    return main, dead


def test_the_function_gets_the_settings(template: Template) -> None:
    assert settings_of(template) == FunctionSettings(
        cluster_name="etcd",
        parameter_prefix="/etcd-aws-cluster/etcd",
        launch_hook_name="etcd-launch",
        terminate_hook_name="etcd-terminate",
        policy=Policy(has_hash_check=True, compare_data=True),
        has_own_bucket=True,
        has_quick_backups=True,
        backup_function="etcd-backup-etcd",
        backup_overdue=timedelta(hours=3),
        ca_generations=[],
        dns_client_schemes=["http"],
    )


def test_the_longest_settings_fit_into_the_functions_environment() -> None:
    secret = f"arn:aws-us-gov:secretsmanager:us-gov-west-1:111122223333:secret:{'s' * 512}"
    settings = read_settings(
        {
            "etcd:cluster_name": "c" * 63,
            "etcd:auth": "manual",
            "etcd:dns_zone_name": f"{'d' * 63}.{'e' * 63}.internal",
            "etcd:pki": "own",
            "etcd:controller_tls_source": secret,
            "etcd:etcd_user_secret_arn": secret,
        }
    )
    # https://docs.aws.amazon.com/lambda/latest/dg/gettingstarted-limits.html
    environment = function_environment(settings)
    assert sum(len(name) + len(value) for name, value in environment.items()) < 4096 - 500  # and the DNS zone


def test_the_function_has_limits_and_a_log(template: Template) -> None:
    found = function(template, Handler.CONTROLLER)
    assert "ReservedConcurrentExecutions" not in found  # a new account has none to spare
    assert found["Timeout"] == 60
    assert found["MemorySize"] == 1024
    assert len(found["VpcConfig"]["SubnetIds"]) == 3
    for log in of_type(template, "AWS::Logs::LogGroup").values():
        assert log["Properties"]["RetentionInDays"] == 90


def test_dead_letters_expire_after_an_hour_so_that_their_alarm_clears(template: Template) -> None:
    _, dead = queues(template)
    assert template["Resources"][dead]["Properties"]["MessageRetentionPeriod"] == 3600


def test_a_message_is_invisible_during_its_run_and_gets_five_attempts(template: Template) -> None:
    main, dead = queues(template)
    queue = template["Resources"][main]["Properties"]
    assert queue["VisibilityTimeout"] == 90
    assert queue["VisibilityTimeout"] >= function(template, Handler.CONTROLLER)["Timeout"]
    assert queue["RedrivePolicy"] == {"deadLetterTargetArn": {"Fn::GetAtt": [dead, "Arn"]}, "maxReceiveCount": 5}


def test_the_function_reads_batches_of_ten_messages(template: Template) -> None:
    mapping = only(template, "AWS::Lambda::EventSourceMapping")
    assert mapping["BatchSize"] == 10
    assert mapping["EventSourceArn"] == {"Fn::GetAtt": [queues(template)[0], "Arn"]}
    assert "MaximumBatchingWindowInSeconds" not in mapping


def rules_of(template: Template) -> dict[str, Any]:
    """The controller's rules, by the first word of their names."""
    found = of_type(template, "AWS::Events::Rule")
    own = (name for name in found if name.startswith("Controller"))
    return {name.removeprefix("Controller").partition("Rule")[0]: found[name] for name in own}


def test_ec2_events_can_be_disabled() -> None:
    assert rules_of(synthesize({"etcd:ec2_events": "false"})).keys() == {"Lifecycle", "Restore", "Schedule"}


def test_lifecycle_events_terminations_and_a_schedule_start_the_function(template: Template) -> None:
    rules = rules_of(template)
    assert rules.keys() == {"Lifecycle", "Restore", "Schedule", "Termination"}
    assert rules["Schedule"]["Properties"]["ScheduleExpression"] == "rate(1 minute)"
    assert rules["Termination"]["Properties"]["EventPattern"] == {
        "source": ["aws.ec2"],
        "detail-type": ["EC2 Instance State-change Notification"],
        "detail": {"state": ["shutting-down", "terminated"]},
    }
    assert rules["Lifecycle"]["Properties"]["EventPattern"] == {
        "source": ["aws.autoscaling"],
        "detail-type": ["EC2 Instance-launch Lifecycle Action", "EC2 Instance-terminate Lifecycle Action"],
        "detail": {"AutoScalingGroupName": ["etcd"]},
    }
    for rule in rules.values():
        (target,) = rule["Properties"]["Targets"]
        assert target["Arn"] == {"Fn::GetAtt": [queues(template)[0], "Arn"]}
        assert target["SqsParameters"] == {"MessageGroupId": "etcd"}


def test_a_lost_cluster_is_restored_only_on_request_and_if_backups_were_not_overdue(template: Template) -> None:
    assert not settings_of(template).policy.oldest_recovery
    wanted = synthesize({"etcd:restore_lost_cluster": "true"})
    assert settings_of(wanted).policy.oldest_recovery == timedelta(minutes=75)


def test_another_cluster_name_is_used_everywhere() -> None:
    template = synthesize({"etcd:cluster_name": "orders"})
    assert settings_of(template).parameter_prefix == "/etcd-aws-cluster/orders"
    outputs = {name: text(output["Value"]) for name, output in template["Outputs"].items()}
    assert outputs["ClusterName"] == "orders"
    assert outputs["Status"] == "etcd-aws status orders"
    assert outputs["RecordParameter"] == "/etcd-aws-cluster/orders/record"
    assert outputs["InitialClusterParameter"] == "/etcd-aws-cluster/orders/initial-cluster"
    assert outputs.keys() >= {"ClientSecurityGroupId", "QueueUrl", "DeadLetterQueueUrl", "FunctionName"}
