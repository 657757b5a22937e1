"""Questions that only a real account can answer, each with a small group or function (``--first``)."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any, TypeVar

import boto3.session
from botocore.exceptions import ClientError

from acceptance.clean_up import delete_each
from acceptance.report import Step
from acceptance.stacks import creation_failure, stack_exists
from etcd_aws.commands.destroy.command import DestroyCommand
from etcd_aws.errors import CommandError
from etcd_aws_cdk.settings.model import Settings
from etcd_aws_cluster.api.names import LAUNCH_HOOK, TERMINATE_HOOK, status_name

NAME = "etcd-acceptance-first"
"""The name of the stack and its group, and the prefix of its functions."""
CLIENT = """
import os, subprocess

def run(*command, **options):
    return subprocess.run(command, capture_output=True, text=True, **options)

def sign(event, context):
    env = os.environ
    keys = f'user = "{env["AWS_ACCESS_KEY_ID"]}:{env["AWS_SECRET_ACCESS_KEY"]}"'
    token = f'header = "x-amz-security-token: {env["AWS_SESSION_TOKEN"]}"'
    call = ["--data", "Action=GetCallerIdentity&Version=2011-06-15", env.get("AWS_ENDPOINT_URL") or env["STS"]]
    signed = ["--config", "-", "--aws-sigv4", f"aws:amz:{env['AWS_REGION']}:sts"]
    done = run("curl", "--silent", "--show-error", "--fail", *signed, *call, input=f"{keys}\\n{token}\\n")
    version = " ".join(run("curl", "--version").stdout.split()[:2])
    return f"{'no, ' + done.stderr if done.returncode else 'yes'} ({version})"

def complete(event, context):
    import boto3, botocore
    try:
        boto3.client("autoscaling").complete_lifecycle_action(**event)
    except botocore.exceptions.ClientError as error:
        return f"{error.response['Error']['Code']} (botocore {botocore.__version__})"

def nothing(event, context):
    return ""
"""
POLL_S, PATIENCE_S, WRITES = 2, 900, 20
_MAX_SIZE = 3
_REREAD_S = 0.1
_HOLD_S = 300
"""Half of the hooks' timeout."""
_MANAGED_POLICY = "arn:${AWS::Partition}:iam::aws:policy/service-role/AWSLambdaVPCAccessExecutionRole"
_STS = "https://sts.${AWS::Region}.${AWS::URLSuffix}"
_IMAGE = "/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-default-arm64"
_Found = TypeVar("_Found")
_MISSING, _NO_INSTANCE = f"{NAME}-missing", "i-0123456789abcdef0"
_HOOK = {"AutoScalingGroupName": NAME, "LifecycleHookName": LAUNCH_HOOK, "InstanceId": _NO_INSTANCE}
_ADVANCED = f"/{NAME}-advanced"
_DOWNGRADE = {"Name": _ADVANCED, "Value": "1", "Type": "String", "Tier": "Standard", "Overwrite": True}
ERRORS: Sequence[tuple[str, str, Mapping[str, Any], str]] = (
    ("autoscaling", "record_lifecycle_action_heartbeat", _HOOK, "No active Lifecycle Action found"),
    (
        "autoscaling",
        "set_instance_health",
        {"InstanceId": _NO_INSTANCE, "HealthStatus": "Unhealthy"},
        "No managed instance found",
    ),
    ("cloudformation", "describe_stacks", {"StackName": _MISSING}, "does not exist"),
    ("cloudformation", "list_imports", {"ExportName": NAME}, "is not imported by any stack"),
    ("ec2", "describe_instances", {"InstanceIds": [_NO_INSTANCE]}, "InvalidInstanceID."),
    ("ssm", "put_parameter", _DOWNGRADE, "uses the advanced-parameter tier"),
)
"""Calls that must fail, and the words by which the shipped code knows their errors."""


class First:
    """The questions, in their order. Each yields what was expected, and what AWS did.

    Args:
        session: Of boto3.
        settings: Of the cluster. The functions have its runtime and architecture, and try its memory.
    """

    def __init__(self, session: boto3.session.Session, settings: Settings) -> None:
        self._session = session
        self._autoscaling = session.client("autoscaling")
        self._formation = session.client("cloudformation")
        self._lambda = session.client("lambda")
        self._ssm = session.client("ssm")
        self._memory_mib = settings.backup_memory_mib
        given = {"Cidr": settings.vpc_cidr, "Runtime": settings.function_runtime, "Cpu": settings.function_architecture}
        self._parameters = [{"ParameterKey": key, "ParameterValue": value} for key, value in given.items()]
        self._stack_id = ""
        self._abandoned: set[str] = set()
        self._abandons = 0

    def questions(self) -> Sequence[Step]:
        """Return the steps that need the stack."""
        quick = self.sign, self.start_cold, self.use_memory, self.complete_without_group, self.read_errors
        slow = self.terminate_at_once, self.replace_early, self.go_back, self.watch_alarms, self.delete
        return *quick, self.read_what_was_written, self.read_history, self.update_nothing, self.use_zone_alias, *slow

    def create(self) -> Iterator[str]:
        """Does CloudFormation survive that the first instance of a group is abandoned?"""
        yield "expected: yes, the group launches another one"
        began = time.monotonic()
        self._session.client("cloudwatch").put_metric_data(
            Namespace=NAME, MetricData=[{"MetricName": NAME, "Value": 1}]
        )
        self._stack_id = self._formation.create_stack(StackName=NAME, **self._request("t4g.micro"))["StackId"]
        status = self._finish_deployment()
        yield f"AWS: {status} after {time.monotonic() - began:.0f} s"
        if status != "CREATE_COMPLETE":
            raise RuntimeError(creation_failure(self._formation, self._stack_id) or status)

    def sign(self) -> Iterator[str]:
        """Can the curl of Amazon Linux 2023 sign a request? New hosts download the agent with it."""
        yield "expected: yes"
        yield f"AWS: {self._call('sign')}"

    def start_cold(self) -> Iterator[str]:
        """How long does the first call of a function in a VPC take?"""
        yield "expected: some seconds"
        seconds = []
        for _ in range(2):
            began = time.monotonic()
            self._call("nothing")
            seconds.append(f"{time.monotonic() - began:.2f} s")
        yield f"AWS: {seconds[0]}, and the second call {seconds[1]}"

    def use_memory(self) -> Iterator[str]:
        """May a function have as much memory as the stack's largest one?"""
        yield f"expected: yes, {self._memory_mib} MB. Some new accounts allow 512"
        concurrency = self._lambda.get_account_settings()["AccountLimit"]["ConcurrentExecutions"]
        yield f"The concurrency quota is {concurrency}. etcd-aws init expects little memory only below 1000"
        try:
            self._lambda.update_function_configuration(FunctionName=f"{NAME}-sign", MemorySize=self._memory_mib)
        except ClientError as error:
            raise RuntimeError(f"{error}. Set etcd:function_memory_mib to what the account allows") from error
        yield "AWS: yes"

    def complete_without_group(self) -> Iterator[str]:
        """What does the controller's role get when it completes a hook of a group that does not exist yet?"""
        yield "expected: ValidationError, or the preflight check warns. Backups need botocore 1.42.90 or newer"
        request = {**_HOOK, "AutoScalingGroupName": _MISSING, "LifecycleActionResult": "CONTINUE"}
        yield f"AWS: {self._call('complete', request)}"

    def read_errors(self) -> Iterator[str]:
        """Do errors have the words by which the functions and the command know them?"""
        yield "expected: yes"
        self._ssm.put_parameter(Name=_ADVANCED, Value="1", Type="String", Tier="Advanced", Overwrite=True)
        different = []
        for service, call, request, words in ERRORS:
            try:
                getattr(self._session.client(service), call)(**request)  # type: ignore[call-overload]
                found = "no error"
            except ClientError as error:
                found = f"{error.response['Error']['Code']}: {error.response['Error']['Message']}"
            yield f"AWS, to {call}: {found}"
            if words not in found:
                different.append(f"{call} lacks {words!r}")
        if different:
            raise RuntimeError(", ".join(different))

    def use_zone_alias(self) -> Iterator[str]:
        """Does a scheduled action accept the alias of a time zone, US/Eastern?"""
        yield "expected: unknown. AWS documents only canonical names"
        action: dict[str, Any] = {"AutoScalingGroupName": NAME, "ScheduledActionName": "alias"}
        try:
            self._autoscaling.put_scheduled_update_group_action(
                **action, Recurrence="0 0 1 1 *", TimeZone="US/Eastern", MinSize=1
            )
        except ClientError as error:
            yield f"AWS: no, {error.response['Error']['Message']}"
        else:
            self._autoscaling.delete_scheduled_action(**action)
            yield "AWS: yes"

    def watch_alarms(self) -> Iterator[str]:
        """Does a new alarm over two days fire, although its metric has a value of this hour?"""
        yield "expected: Plain is ALARM until the next full hour, and WarmingUp is INSUFFICIENT_DATA"
        found = self._session.client("cloudwatch").describe_alarms(AlarmNamePrefix=f"{NAME}-")["MetricAlarms"]
        states = {each["AlarmName"].removeprefix(f"{NAME}-"): each["StateValue"] for each in found}
        yield f"AWS: {', '.join(f'{name} is {state}' for name, state in sorted(states.items()))}"
        if states["WarmingUp"] == "ALARM":
            raise RuntimeError("the warm-up does not help, so BackupUnproven may fire in a cluster's first hour")

    def read_what_was_written(self) -> Iterator[str]:
        """How soon do Parameter Store and Auto Scaling show a write? Commands must expect the previous value."""
        yield "expected: within some seconds"
        name = f"/{NAME}"

        def write_parameter(value: int) -> None:
            self._ssm.put_parameter(Name=name, Value=str(value), Type="String", Overwrite=True)

        def read_parameter() -> int | None:
            parameters = self._ssm.get_parameters(Names=[name])["Parameters"]
            return int(parameters[0]["Value"]) if parameters else None

        def write_max_size(value: int) -> None:
            self._autoscaling.update_auto_scaling_group(AutoScalingGroupName=NAME, MaxSize=value)

        def read_max_size() -> int:
            (group,) = self._autoscaling.describe_auto_scaling_groups(AutoScalingGroupNames=[NAME])["AutoScalingGroups"]
            return group["MaxSize"]

        yield f"AWS, Parameter Store: {_late_reads(write_parameter, read_parameter)}"
        yield f"AWS, Auto Scaling: {_late_reads(write_max_size, read_max_size)}"

    def read_history(self) -> Iterator[str]:
        """Does each version of a parameter keep its own time and writer? A restore request's age depends on that."""
        yield "expected: yes"
        name = f"/{NAME}"
        versions = []
        for value in ("earlier", "later"):
            versions.append(self._ssm.put_parameter(Name=name, Value=value, Type="String", Overwrite=True)["Version"])
            time.sleep(POLL_S)

        def read_versions() -> Sequence[Mapping[str, Any]]:
            pages = self._ssm.get_paginator("get_parameter_history").paginate(Name=name)
            history = [entry for page in pages for entry in page["Parameters"] if entry["Version"] in versions]
            return history if len(history) == len(versions) else []

        earlier, later = self._wait(read_versions, "both versions in the history")
        yield f"AWS: written at {earlier['LastModifiedDate']} by {earlier.get('LastModifiedUser')}"
        if earlier["Version"] > later["Version"] or earlier["LastModifiedDate"] >= later["LastModifiedDate"]:
            raise RuntimeError("the history does not list the versions oldest first, each with its own time")
        if not earlier.get("LastModifiedUser"):
            raise RuntimeError("the history names no writer, so the status cannot say who has requested a restore")

        # The controller may not read the history, and selects a version instead.
        (selected,) = self._ssm.get_parameters(Names=[f"{name}:{earlier['Version']}"])["Parameters"]
        if selected["LastModifiedDate"] >= later["LastModifiedDate"]:
            raise RuntimeError("an earlier version has the newest version's time, so a copied request can count again")

    def update_nothing(self) -> Iterator[str]:
        """Does Auto Scaling accept an update without a property? A restore checks its permission with one."""
        yield "expected: yes"
        self._autoscaling.update_auto_scaling_group(AutoScalingGroupName=NAME)
        yield "AWS: yes"

    def terminate_at_once(self) -> Iterator[str]:
        """Does TerminateInstanceInAutoScalingGroup end an instance at once if the group launches before terminating?"""
        yield "expected: yes. A restore needs that, because new members cannot form a cluster beside the old ones"
        (old,) = self._wait(self._only_in_service, "one instance in service")
        self._set_maintenance_policy(minimum=100, maximum=200)
        try:
            began = time.monotonic()
            self._autoscaling.terminate_instance_in_auto_scaling_group(
                InstanceId=old, ShouldDecrementDesiredCapacity=False
            )
            # Nothing completes the replacement's launch hook meanwhile.
            self._wait(lambda: self._states().get(old) == "Terminating:Wait", "the old instance's terminate hook")
            yield f"AWS: yes, it reached its terminate hook after {time.monotonic() - began:.0f} s"
        finally:
            self._set_maintenance_policy(minimum=-1, maximum=-1)
            self._wait(self._only_in_service, "the replacement")

    def replace_early(self) -> Iterator[str]:
        """Does a group launch a replacement before EC2 has terminated the old instance?"""
        yield "expected: yes. Otherwise a restore waits for each failed host that stays shutting-down"
        (old,) = self._wait(self._only_in_service, "one instance in service")
        self._autoscaling.terminate_instance_in_auto_scaling_group(InstanceId=old, ShouldDecrementDesiredCapacity=False)
        release_at = time.monotonic() + _HOLD_S

        def has_replacement() -> bool:
            # No call makes a host fail. So the terminate hook delays the old instance, which is a stricter test.
            states = self._states() if time.monotonic() < release_at else self._answer_hooks()
            return bool(states.keys() - {old})

        self._wait(has_replacement, "the replacement")
        (reservation,) = self._session.client("ec2").describe_instances(InstanceIds=[old])["Reservations"]
        old_state = reservation["Instances"][0]["State"]["Name"]
        self._wait(self._only_in_service, "the replacement to be in service")
        if old_state == "terminated":
            raise RuntimeError("the replacement appeared only after the old instance was terminated")
        yield f"AWS: yes, the old instance was still {old_state}"

    def go_back(self) -> Iterator[str]:
        """Which version of its launch template does a group have after a cancelled refresh?"""
        yield "expected: 1, as before, or 3 with the content of 1"
        old = set(self._states())
        self._formation.update_stack(StackName=NAME, **self._request("t4g.small"))
        self._wait(lambda: "Pending:Wait" in self._states().values(), "a new instance")
        self._autoscaling.cancel_instance_refresh(AutoScalingGroupName=NAME)
        status = self._finish_deployment()
        group = self._autoscaling.describe_auto_scaling_groups(AutoScalingGroupNames=[NAME])["AutoScalingGroups"][0]
        left = "the old instance is left" if old <= set(self._states()) else "the old instance was replaced"
        yield f"AWS: {group['LaunchTemplate']['Version']}. The stack is {status}, and {left}"

    def delete(self) -> Iterator[str]:
        """Does CloudFormation delete a group that retains instances, if their hook is answered?"""
        yield "expected: yes. AWS may need half an hour to release the function's network interface"
        began = time.monotonic()
        self._formation.delete_stack(StackName=self._stack_id)
        self._wait(lambda: not self._answer_hooks(), "the group to be deleted")
        yield f"AWS: yes, after {time.monotonic() - began:.0f} s"

    def clean_up(self) -> Iterator[str]:
        """Delete what the questions have left."""
        delete_each(
            {
                f"the parameters /{NAME}*": lambda: self._ssm.delete_parameters(Names=[f"/{NAME}", _ADVANCED]),
                f"the stack {NAME}": self._delete_stack,
                f"the logs of {NAME}": self._delete_logs,
            }
        )
        yield "nothing is left"

    def _delete_stack(self) -> None:
        try:
            DestroyCommand(self._session, NAME, stack=NAME, ask=False, force=True).run()
        except CommandError:
            if stack_exists(self._formation, NAME):
                raise

    def _delete_logs(self) -> None:
        logs = self._session.client("logs")
        for group in logs.describe_log_groups(logGroupNamePrefix=f"/aws/lambda/{NAME}-")["logGroups"]:
            logs.delete_log_group(logGroupName=group["logGroupName"])

    def _request(self, instance_type: str) -> Any:  # noqa: ANN401 - for boto3
        return {
            "TemplateBody": template(instance_type),
            "Capabilities": ["CAPABILITY_IAM"],
            "Parameters": self._parameters,
        }

    def _call(self, name: str, request: Mapping[str, str] | None = None) -> str:
        answer = self._lambda.invoke(FunctionName=f"{NAME}-{name}", Payload=json.dumps(request or {}))
        result = json.load(answer["Payload"])
        if "FunctionError" in answer:
            raise RuntimeError(result["errorMessage"])
        return str(result)

    def _states(self) -> Mapping[str, str]:
        """Return the lifecycle states of the group's instances; nothing if there is no group."""
        found = self._autoscaling.describe_auto_scaling_groups(AutoScalingGroupNames=[NAME])["AutoScalingGroups"]
        return {each["InstanceId"]: each["LifecycleState"] for group in found for each in group["Instances"]}

    def _answer_hooks(self) -> Mapping[str, str]:
        """Let instances launch and terminate, except for the launches that are to be abandoned."""
        states = self._states()
        for instance, state in states.items():
            if state == "Pending:Wait" and len(self._abandoned) < self._abandons:
                self._abandoned.add(instance)
            hook = {"Pending:Wait": LAUNCH_HOOK, "Terminating:Wait": TERMINATE_HOOK}.get(state)
            result = "ABANDON" if hook == LAUNCH_HOOK and instance in self._abandoned else "CONTINUE"
            if hook:
                with suppress(ClientError):  # it is answered already
                    self._autoscaling.complete_lifecycle_action(
                        AutoScalingGroupName=NAME,
                        LifecycleHookName=hook,
                        InstanceId=instance,
                        LifecycleActionResult=result,
                    )
        return states

    def _only_in_service(self) -> Sequence[str]:
        """Answer the hooks. Return the group's instances if all are in service, and otherwise nothing."""
        states = self._answer_hooks()
        return list(states) if set(states.values()) == {"InService"} else []

    def _set_maintenance_policy(self, *, minimum: int, maximum: int) -> None:
        """Set the percentages of healthy instances. -1 removes the policy."""
        self._autoscaling.update_auto_scaling_group(
            AutoScalingGroupName=NAME,
            InstanceMaintenancePolicy={"MinHealthyPercentage": minimum, "MaxHealthyPercentage": maximum},
        )

    def _finish_deployment(self) -> str:
        """Abandon one launch, and answer all other hooks until the stack is done. Return its status."""
        self._abandons += 1

        def status() -> str:
            self._answer_hooks()
            now = self._formation.describe_stacks(StackName=self._stack_id)["Stacks"][0]["StackStatus"]
            return "" if now.endswith("_IN_PROGRESS") else now

        return self._wait(status, "the stack to be done")

    def _wait(self, check: Callable[[], _Found], what: str) -> _Found:
        until = time.monotonic() + PATIENCE_S
        while not (found := check()):
            if time.monotonic() > until:
                raise TimeoutError(f"waited {PATIENCE_S} s for {what}")
            time.sleep(POLL_S)
        return found


def _late_reads(write: Callable[[int], None], read: Callable[[], int | None]) -> str:
    """Write several values, and describe how long reads returned an earlier one."""
    delays = []
    for value in reversed(range(_MAX_SIZE, _MAX_SIZE + WRITES)):  # ends with the template's value
        write(value)
        began = time.monotonic()
        is_late = False
        while read() != value:
            if time.monotonic() - began > PATIENCE_S:
                raise TimeoutError(f"a write was not visible after {PATIENCE_S} s")
            is_late = True
            time.sleep(_REREAD_S)
        if is_late:
            delays.append(time.monotonic() - began)

    if not delays:
        return f"at once, {WRITES} times"
    return f"{len(delays)} of {WRITES} writes were late, by up to {max(delays):.2f} s"


def template(instance_type: str) -> str:
    """Return the stack's template: a group with both hooks, three functions and two alarms."""
    hook = {"HeartbeatTimeout": 600, "DefaultResult": "ABANDON"}
    percentages = {"MinHealthyPercentage": 100, "MaxHealthyPercentage": 100, "InstanceWarmup": 0}

    def function(name: str, **more: object) -> Mapping[str, object]:
        return {
            "Type": "AWS::Lambda::Function",
            "Properties": {
                "FunctionName": f"{NAME}-{name}",
                "Runtime": {"Ref": "Runtime"},
                "Architectures": [{"Ref": "Cpu"}],
                "Handler": f"index.{name}",
                "Role": {"Fn::GetAtt": ["Role", "Arn"]},
                "Code": {"ZipFile": CLIENT},
                "Timeout": 30,
                **more,
            },
        }

    def alarm(name: str, **more: object) -> Mapping[str, object]:
        """As BackupUnproven."""
        counted = {"Metric": {"Namespace": NAME, "MetricName": NAME}, "Period": 24 * 3600, "Stat": "SampleCount"}
        return {
            "Type": "AWS::CloudWatch::Alarm",
            "Properties": {
                "AlarmName": f"{NAME}-{name}",
                "Metrics": [
                    {"Id": "filled", "Expression": "FILL(found, 0)"},
                    {"Id": "found", "MetricStat": counted, "ReturnData": False},
                ],
                "ComparisonOperator": "LessThanThreshold",
                "Threshold": 1,
                "EvaluationPeriods": 2,
                "TreatMissingData": "breaching",
                **more,
            },
        }

    warm_up = {"WarmUpPeriodDurationInMinutes": 120, "OnlyStartEvaluatingAfterWarmUpPeriodEnds": True}
    # As the controller's statement.
    group = "arn:${AWS::Partition}:autoscaling:${AWS::Region}:${AWS::AccountId}:autoScalingGroup:*:autoScalingGroupName"
    may_complete = {
        "Effect": "Allow",
        "Action": "autoscaling:CompleteLifecycleAction",
        "Resource": {"Fn::Sub": f"{group}/{_MISSING}"},
    }
    resources = {
        "Plain": alarm("Plain"),
        "WarmingUp": alarm("WarmingUp", WarmUpConfiguration=warm_up),
        "Vpc": {"Type": "AWS::EC2::VPC", "Properties": {"CidrBlock": {"Ref": "Cidr"}}},
        "Subnet": {
            "Type": "AWS::EC2::Subnet",
            "Properties": {"VpcId": {"Ref": "Vpc"}, "CidrBlock": {"Ref": "Cidr"}},
        },
        "Role": {
            "Type": "AWS::IAM::Role",
            "Properties": {
                "AssumeRolePolicyDocument": {
                    "Version": "2012-10-17",
                    "Statement": [
                        {
                            "Effect": "Allow",
                            "Principal": {"Service": "lambda.amazonaws.com"},
                            "Action": "sts:AssumeRole",
                        }
                    ],
                },
                "ManagedPolicyArns": [{"Fn::Sub": _MANAGED_POLICY}],
                "Policies": [
                    {"PolicyName": "complete", "PolicyDocument": {"Version": "2012-10-17", "Statement": [may_complete]}}
                ],
            },
        },
        "Sign": function("sign", Environment={"Variables": {"STS": {"Fn::Sub": _STS}}}),
        "Complete": function("complete"),
        "Nothing": function(
            "nothing",
            VpcConfig={
                "SubnetIds": [{"Ref": "Subnet"}],
                "SecurityGroupIds": [{"Fn::GetAtt": ["Vpc", "DefaultSecurityGroup"]}],
            },
        ),
        "Template": {
            "Type": "AWS::EC2::LaunchTemplate",
            "Properties": {"LaunchTemplateData": {"ImageId": {"Ref": "Image"}, "InstanceType": instance_type}},
        },
        "Group": {
            "Type": "AWS::AutoScaling::AutoScalingGroup",
            "Properties": {
                "AutoScalingGroupName": NAME,
                "MinSize": "1",
                "MaxSize": str(_MAX_SIZE),
                "DesiredCapacity": "1",
                "VPCZoneIdentifier": [{"Ref": "Subnet"}],
                "LaunchTemplate": {
                    "LaunchTemplateId": {"Ref": "Template"},
                    "Version": {"Fn::GetAtt": ["Template", "LatestVersionNumber"]},
                },
                "TerminationPolicies": ["NewestInstance"],
                "LifecycleHookSpecificationList": [
                    {
                        "LifecycleHookName": name,
                        "LifecycleTransition": f"autoscaling:EC2_INSTANCE_{transition}",
                        **hook,
                    }
                    for name, transition in ((LAUNCH_HOOK, "LAUNCHING"), (TERMINATE_HOOK, "TERMINATING"))
                ],
                "InstanceLifecyclePolicy": {"RetentionTriggers": {"TerminateHookAbandon": "retain"}},
            },
            "UpdatePolicy": {"AutoScalingInstanceRefresh": {"Strategy": "Rolling", "Preferences": percentages}},
        },
    }
    parameters = {
        "Cidr": {"Type": "String"},
        "Runtime": {"Type": "String"},
        "Cpu": {"Type": "String"},
        "Image": {"Type": "AWS::SSM::Parameter::Value<AWS::EC2::Image::Id>", "Default": _IMAGE},
    }
    # By its value etcd-aws destroy knows the stack. Nothing imports it.
    outputs = {"Status": {"Value": status_name(NAME), "Export": {"Name": NAME}}}
    return json.dumps({"Parameters": parameters, "Resources": resources, "Outputs": outputs})
