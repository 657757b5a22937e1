"""What ``make acceptance`` saves about a failed step."""

import json
import threading
from functools import partial

import pytest

from acceptance.names import PLAIN_STACK, STACK
from acceptance.waiting import wait_until, wait_until_resolved
from tests.unit.acceptance.fake_account import INSTANCE, RECENTLY, aws_error

FILE = "diagnostics-01-deploy.txt"
CONTROLLER_LOG = f"{STACK}-ControllerLog0A1B2C3D-x7Yz"


def write_log(account, *messages):
    events = [{"timestamp": number * 1000, "message": message} for number, message in enumerate(messages)]
    account.aws.filter_log_events.return_value = {"events": events}
    account.aws.describe_log_groups.return_value = {"logGroups": [{"logGroupName": CONTROLLER_LOG}]}


def fail_stack(account, reason):
    event = {"Timestamp": RECENTLY, "LogicalResourceId": "Group", "ResourceType": "Type"}
    failure = event | {"ResourceStatus": "CREATE_FAILED", "ResourceStatusReason": reason}
    account.aws.describe_stack_events.return_value = {"StackEvents": [failure]}
    account.stacks[STACK] = "ROLLBACK_COMPLETE"


def failing_deployment(account, reason):
    def deploy():
        fail_stack(account, reason)
        raise RuntimeError("cdk failed")

    return deploy


def test_each_source_is_saved_before_the_clean_up(run, account, saved):
    deploy = failing_deployment(account, "did not stabilize")
    write_log(account, "Task timed out")
    account.instances = [INSTANCE]
    account.aws.get_console_output.return_value = {"Output": "curl: (22) 403"}
    activity = {"StartTime": RECENTLY, "StatusMessage": "no capacity"}
    account.aws.describe_scaling_activities.return_value = {"Activities": [activity]}
    texts = []

    run(deploy=deploy, clean_up=lambda: texts.append(saved(FILE)))

    for cause in ("cdk failed", "did not stabilize", "no capacity", "curl: (22) 403", "no quorum", "Task timed out"):
        assert cause in texts[0]
    assert account.aws.describe_scaling_activities.call_args.kwargs["IncludeDeletedGroups"]


def test_a_resource_that_hangs_is_named_in_the_report_and_the_diagnostics(run, account, saved, monkeypatch):
    monkeypatch.setattr("acceptance.boot_probe.BootProbe._upload_template", lambda _: "url")
    monkeypatch.setattr("acceptance.boot_probe.wait_until_resolved", partial(wait_until_resolved, timeout_s=-1))
    hanging = {"LogicalResourceId": "Guard", "ResourceType": "Custom::Guard", "ResourceStatus": "CREATE_IN_PROGRESS"}
    account.aws.create_stack.side_effect = lambda **_: account.stacks.update({PLAIN_STACK: "CREATE_IN_PROGRESS"})
    account.aws.describe_stack_events.return_value = {"StackEvents": [hanging | {"Timestamp": RECENTLY}]}
    account.aws.list_stack_resources.return_value["StackResourceSummaries"].append(hanging)

    run("--first", real_steps=["boot_boot"])

    assert "waits for Guard (Custom::Guard)\n" in saved()
    events = saved("diagnostics-01-boot.txt").partition("== Events")[2]
    assert "00:00:00  CREATE_IN_PROGRESS  Guard" in events
    assert "waits for Guard (Custom::Guard)\n" in events


def test_the_status_is_not_requested_without_a_group(run, account, saved):
    deploy = failing_deployment(account, "did not stabilize")
    account.aws.describe_auto_scaling_groups.return_value = {"AutoScalingGroups": []}
    run(deploy=deploy)
    assert "no quorum" not in saved(FILE)


def test_the_details_of_a_failed_validation_are_saved(run, account, saved):
    deploy = failing_deployment(
        account, "Validation failed with 1 error(s). Call DescribeEvents to retrieve the full list"
    )
    account.aws.describe_events.return_value = {"OperationEvents": [{"ValidationStatusReason": "Unsupported property"}]}
    run(deploy=deploy)
    assert "Unsupported property" in saved(FILE)


def test_what_was_seen_during_the_first_deployment_outlives_its_logs_and_the_credentials(
    run, account, saved, tmp_path, monkeypatch
):
    monkeypatch.setattr("acceptance.diagnostics._LOG_INTERVAL_S", 0.01)
    monkeypatch.setattr("acceptance.waiting.POLL_S", 0.01)

    def deploy():
        write_log(account, "[ERROR] No module named 'grpc'")
        account.stacks[STACK] = "CREATE_IN_PROGRESS"
        wait_until(lambda: any(tmp_path.glob(f"runs/*/{FILE}")), "nothing was saved", 60)
        account.aws.describe_log_groups.return_value = {"logGroups": []}
        account.aws.describe_stacks.side_effect = aws_error("ExpiredToken")
        raise RuntimeError

    run(deploy=deploy)

    assert "No module named 'grpc'" in saved(FILE)
    assert "NAT gateway nat-1" in saved()


def test_a_log_keeps_its_first_and_last_errors_and_counts_repetitions(run, account, saved):
    repeated = [json.dumps({"level": "WARNING", "error": "denied", "timestamp": number}) for number in range(500)]
    write_log(account, "START RequestId: 1", *repeated, *(f"error {number}" for number in range(100)))

    run(deploy=RuntimeError())

    assert '"denied"}  (500 times' in saved(FILE)
    assert "error 18\n(41 more)" in saved(FILE)
    assert "error 99" in saved(FILE)
    assert "START" not in saved(FILE)


@pytest.mark.parametrize("error", [aws_error("AccessDenied"), KeyError("Activities")])
def test_a_failing_source_prevents_neither_the_others_nor_the_clean_up(run, account, saved, error):
    account.aws.describe_scaling_activities.side_effect = error
    write_log(account, "Task timed out")

    _, ran = run(deploy=RuntimeError())

    assert ran == ["deploy", "clean_up"]
    assert str(error) in saved(FILE)
    assert "Task timed out" in saved(FILE)


def test_a_source_that_hangs_does_not_prevent_the_clean_up(run, account, saved, monkeypatch):
    monkeypatch.setattr("acceptance.diagnostics._TIME_LIMIT_S", 0.1)
    has_cleaned_up = threading.Event()
    account.aws.describe_log_groups.side_effect = lambda **_: has_cleaned_up.wait()

    run(deploy=RuntimeError(), clean_up=has_cleaned_up.set)

    assert has_cleaned_up.is_set()
    assert "no response within 0.1 s" in saved(FILE)
