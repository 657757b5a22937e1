"""How the steps reach AWS, run commands and wait for the cluster."""

from __future__ import annotations

import json
import os
import re
import shlex
import subprocess
import sys
import time
from base64 import b64decode, b64encode
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import boto3.session
from botocore.exceptions import ClientError

from acceptance.clean_up import delete_each
from acceptance.constants import (
    BROKEN,
    CLONE,
    COMMAND_S,
    CONSOLE_LINES,
    LATER,
    PATIENCE_S,
    POLL_S,
    ROOT,
    SCHEDULE_S,
    SIZE,
)
from acceptance.elsewhere import Elsewhere
from acceptance.names import CLIENT_STACK, NAME, OPERATOR_ROLE, PLAIN, STACK
from acceptance.permissions import missing_log_events
from acceptance.stacks import stack_exists
from etcd_aws_cluster.api.names import backup_name, parameter_prefix, stack_name
from etcd_aws_cluster.aws.autoscaling import AutoScalingInstanceGroup


class Driver:
    """The operations that the steps share.

    Args:
        session: Of boto3.
        overrides: Changes to the settings of ``etcd-aws init --production``, as CDK context.
        folder: Where commands run.
    """

    def __init__(self, session: boto3.session.Session, overrides: Mapping[str, str], folder: Path = CLONE) -> None:
        self._autoscaling = session.client("autoscaling")
        self._cloudformation = session.client("cloudformation")
        self._cloudwatch = session.client("cloudwatch")
        self._ec2 = session.client("ec2")
        self._events = session.client("events")
        self._iam = session.client("iam")
        self._lambda = session.client("lambda")
        self._logs = session.client("logs")
        self._elsewhere = Elsewhere(session, NAME)
        self._session = session
        self._s3 = session.resource("s3")
        self._scheduler = session.client("scheduler")
        self._ssm = session.client("ssm")
        self._sts = session.client("sts")
        self._overrides = overrides
        self._folder = folder
        self._settings: Mapping[str, Any] = {}
        self._written: set[str] = set()

    # -- AWS ----------------------------------------------------------------------------------------------------------

    def _stack(self, name: str = STACK) -> Any:  # noqa: ANN401 - boto3's answers
        return self._cloudformation.describe_stacks(StackName=name)["Stacks"][0]

    def _exists(self, stack: str) -> bool:
        return stack_exists(self._cloudformation, stack)

    def _outputs(self, stack: str = STACK) -> Mapping[str, str]:
        return {each["OutputKey"]: each["OutputValue"] for each in self._stack(stack)["Outputs"]}

    def _physical_id(self, logical_prefix: str, resource_type: str) -> str:
        pages = self._cloudformation.get_paginator("list_stack_resources").paginate(StackName=STACK)
        (physical_id,) = (
            resource["PhysicalResourceId"]
            for page in pages
            for resource in page["StackResourceSummaries"]
            if resource["LogicalResourceId"].startswith(logical_prefix) and resource["ResourceType"] == resource_type
        )
        return physical_id

    def _has_logged(self, log_group: str, since_s: float) -> bool:
        return missing_log_events(self._logs, log_group, since_s) is None

    def _network(self) -> Mapping[str, str]:
        """Return the cluster's VPC, and one of its private subnets."""
        subnet_id = self._group()["VPCZoneIdentifier"].split(",")[0]
        (subnet,) = self._ec2.describe_subnets(SubnetIds=[subnet_id])["Subnets"]
        return {"VpcId": subnet["VpcId"], "SubnetId": subnet_id}

    def _force_destroy(self, cluster: str, stack: str) -> None:
        if self._stack(stack)["EnableTerminationProtection"]:
            self._cloudformation.update_termination_protection(StackName=stack, EnableTerminationProtection=False)
        self._run("etcd-aws", "destroy", cluster, f"--stack={stack}", "--yes", "--force")

    def _delete_cluster(self, cluster: str, *stacks: str) -> None:
        """Delete a cluster's stack, which has one of these names, and then what outlives the stack on purpose."""
        for stack in filter(self._exists, stacks):
            self._force_destroy(cluster, stack)
        delete_each(
            {
                f"the backups of {cluster}": lambda: self._delete_backups(stacks),
                f"the parameters of {cluster}": lambda: self._delete_parameters(cluster),
                f"the logs of {cluster}": lambda: self._delete_logs(cluster),
            }
        )

    def _delete_backups(self, stacks: Collection[str]) -> None:
        for bucket in self._s3.buckets.all():
            if _is_backup_bucket(bucket, stacks):
                bucket.Policy().delete()  # it lets nobody delete snapshots
                bucket.object_versions.delete()
                bucket.delete()

    def _delete_parameters(self, cluster: str) -> None:
        paginator = self._ssm.get_paginator("get_parameters_by_path")
        pages = paginator.paginate(Path=parameter_prefix(cluster), Recursive=True)
        for name in list(pages.search("Parameters[].Name")):
            self._ssm.delete_parameters(Names=[name])  # unlike delete_parameter, this accepts a deleted one

    def _delete_logs(self, cluster: str) -> None:
        pages = self._logs.get_paginator("describe_log_groups").paginate(logGroupNamePattern=cluster)
        for name in list(pages.search("logGroups[].logGroupName")):
            if re.search(r"Log[0-9A-F]{8}\b", name):  # CloudFormation has named it after its logical id
                self._logs.delete_log_group(logGroupName=name)

    def _console_output(self, cluster: str) -> Iterator[str]:
        """Yield the last lines that a cluster's two newest instances have printed, to show why booting failed."""
        in_group: Any = {"Name": "tag:aws:autoscaling:groupName", "Values": [cluster]}
        try:
            reservations = self._ec2.describe_instances(Filters=[in_group])["Reservations"]
            instances = [instance for reservation in reservations for instance in reservation["Instances"]]
            # The newest instance may not have printed anything yet.
            for instance in sorted(instances, key=lambda instance: instance["LaunchTime"])[-2:]:
                instance_id = instance["InstanceId"]
                output = self._ec2.get_console_output(InstanceId=instance_id, Latest=True).get("Output", "")
                yield f"the end of the console output of {instance_id}:"
                yield from output.splitlines()[-CONSOLE_LINES:]
        except ClientError as error:
            yield f"the console output cannot be read: {error}"

    def _delete_client(self) -> None:
        """Delete the client's stack, which uses the cluster's subnet and security group."""
        if self._exists(CLIENT_STACK):
            self._cloudformation.delete_stack(StackName=CLIENT_STACK)
            waiter = self._cloudformation.get_waiter("stack_delete_complete")
            waiter.wait(StackName=CLIENT_STACK, WaiterConfig={"Delay": POLL_S, "MaxAttempts": COMMAND_S // POLL_S})

    def _alarms(self) -> Mapping[str, str]:
        """Return the states of the stack's alarms."""
        pages = self._cloudwatch.get_paginator("describe_alarms").paginate(AlarmNamePrefix=f"{STACK}-Monitoring")
        return {each["AlarmName"]: each["StateValue"] for page in pages for each in page["MetricAlarms"]}

    def _has_fired(self, alarm: str) -> bool:
        return "ALARM" in self._evaluated_states(alarm)

    def _evaluated_states(self, alarm: str) -> list[str]:
        """Return the alarm's changes to OK or ALARM, oldest first."""
        history = self._cloudwatch.describe_alarm_history(AlarmName=alarm, HistoryItemType="StateUpdate")
        changes = sorted(history["AlarmHistoryItems"], key=lambda change: change["Timestamp"])
        states = (json.loads(change["HistoryData"])["newState"]["stateValue"] for change in changes)
        return [state for state in states if state != "INSUFFICIENT_DATA"]

    def _is_found_by_tag(self) -> bool:
        """Whether the controller would find the group's instances while Auto Scaling fails."""
        group = AutoScalingInstanceGroup(autoscaling=self._autoscaling, ec2=self._ec2, name=NAME, hook_names={})
        return group.has_running_instances()

    def _copy_lag(self) -> str:
        answer = self._lambda.invoke(FunctionName=backup_name(NAME), Payload=json.dumps({"copy": True}))
        result = json.load(answer["Payload"])
        is_copied = self._elsewhere.has_replica(self._settings["etcd:backup_copy"], "manual.db")
        return "" if is_copied and result.get("behind_s") == 0 else f"the copy is behind: {result}"

    def _schedule(self, size: int) -> None:
        """Do soon what a scheduled action of etcd:working_hours does."""
        self._autoscaling.put_scheduled_update_group_action(
            AutoScalingGroupName=NAME,
            ScheduledActionName=f"size-{size}",
            StartTime=datetime.fromtimestamp(int(time.time()) + SCHEDULE_S, UTC),
            MinSize=size,
            DesiredCapacity=size,
        )

    def _group(self) -> Any:  # noqa: ANN401
        found = self._autoscaling.describe_auto_scaling_groups(AutoScalingGroupNames=[NAME])["AutoScalingGroups"]
        return found[0] if found else {"Instances": []}

    def _instances(self, state: str = "") -> list[str]:
        return [i["InstanceId"] for i in self._group()["Instances"] if i["LifecycleState"].startswith(state)]

    def _image(self) -> str:
        found = self._ec2.describe_instances(InstanceIds=self._instances()[:1])
        return str(found["Reservations"][0]["Instances"][0]["ImageId"])

    def _states(self) -> str:
        states = Counter(each["LifecycleState"] for each in self._group()["Instances"])
        return ", ".join(f"{count} {state}" for state, count in sorted(states.items())) or "no instances"

    def _hooks(self) -> Mapping[str, Any]:
        hooks = self._autoscaling.describe_lifecycle_hooks(AutoScalingGroupName=NAME)["LifecycleHooks"]
        return {hook["LifecycleHookName"]: hook for hook in hooks}

    def _refreshes(self) -> Any:  # noqa: ANN401
        return self._autoscaling.describe_instance_refreshes(AutoScalingGroupName=NAME)["InstanceRefreshes"]

    def _resize(self, size: int) -> None:
        self._autoscaling.update_auto_scaling_group(AutoScalingGroupName=NAME, MinSize=SIZE, DesiredCapacity=size)
        self._settle(size)

    # -- commands -----------------------------------------------------------------------------------------------------

    def _write_settings(self, changes: Mapping[str, Any]) -> None:
        config = json.loads((self._folder / "cdk.json").read_bytes())
        config["context"] = {**self._settings, **changes}
        (self._folder / "cdk.json").write_text(json.dumps(config, indent=2), encoding="utf-8")

    def _deploy(self, changes: Mapping[str, Any] | None = None, *options: str) -> None:
        self._write_settings(changes or {})
        self._run("npx", "cdk", "deploy", "--require-approval=never", *options)

    def _deploy_client(self) -> None:
        cluster = {"BackupBucket": self._outputs()["BackupBucket"], **self._network()}
        cluster["ClientSecurityGroupId"] = self._outputs()["ClientSecurityGroupId"]
        app = f"PYTHONPATH={shlex.quote(str(ROOT))} {shlex.quote(sys.executable)} -m acceptance.app"
        self._deploy({"cluster": json.dumps(cluster)}, f"--app={app}")

    def _deploy_plain(self, settings: Mapping[str, str]) -> set[str]:
        """Deploy the second cluster, wait until it is healthy, and return its instances."""
        (self._folder / "etcd.json").write_text(json.dumps(settings), encoding="utf-8")
        printed = self._run("etcd-aws", "template", PLAIN, stdout=subprocess.PIPE)
        print(printed, flush=True)
        (command,) = re.findall("aws cloudformation deploy .*", printed)
        self._run(*shlex.split(command))

        self._wait(lambda: status_problem(PLAIN, 1), PATIENCE_S)
        (group,) = self._autoscaling.describe_auto_scaling_groups(AutoScalingGroupNames=[PLAIN])["AutoScalingGroups"]
        return {each["InstanceId"] for each in group["Instances"] if each["LifecycleState"] == "InService"}

    def _deploy_broken(self) -> str:
        """Return why CloudFormation has rolled back."""
        with suppress(subprocess.CalledProcessError):
            self._deploy(BROKEN)
            raise RuntimeError("cdk deploy did not fail")
        pages = self._cloudformation.get_paginator("describe_stack_events").paginate(StackName=STACK)
        failures = (e for page in pages for e in page["StackEvents"] if e["ResourceStatus"] == "UPDATE_FAILED")
        # When one update fails, CloudFormation cancels the others.
        reason = next(each for e in failures if "update cancelled" not in (each := e["ResourceStatusReason"]))
        return f"the stack is {self._stack()['StackStatus']}: {reason}"

    def _run(self, *command: str, **options: Any) -> str:
        print("$", *command, flush=True)
        self._folder.mkdir(parents=True, exist_ok=True)
        done = subprocess.run(command, cwd=self._folder, check=False, text=True, timeout=COMMAND_S, **options)
        if done.returncode:
            raise subprocess.CalledProcessError(done.returncode, " ".join(command[:2]))
        return str(done.stdout)

    def _operator_variables(self) -> dict[str, str]:
        role = self._iam.get_role(RoleName=OPERATOR_ROLE)["Role"]["Arn"]
        keys = self._sts.assume_role(RoleArn=role, RoleSessionName=NAME)["Credentials"]
        return {
            "AWS_ACCESS_KEY_ID": keys["AccessKeyId"],
            "AWS_SECRET_ACCESS_KEY": keys["SecretAccessKey"],
            "AWS_SESSION_TOKEN": keys["SessionToken"],
        }

    def _operator_client(self, service: Any) -> Any:  # noqa: ANN401 - boto3's client
        keys: dict[str, Any] = {name.lower(): value for name, value in self._operator_variables().items()}
        return boto3.session.Session(region_name=self._sts.meta.region_name, **keys).client(service)

    def _as_operator(self, *arguments: str, is_shown: bool = False) -> str:
        """Run etcd-aws with the operator's role, and return what it prints unless that is shown."""
        stdout = None if is_shown else subprocess.PIPE
        return self._run("etcd-aws", *arguments, env=os.environ | self._operator_variables(), stdout=stdout)

    def _restore_from(self, source: str, *options: str) -> None:
        self._transact(put_request(LATER))
        self._as_operator("restore", NAME, f"--from={source}", *options, "--yes", is_shown=True)
        self._settle(SIZE)
        if LATER in self._keys():
            raise RuntimeError("a key that was written after the snapshot is still there")

    # -- waiting ------------------------------------------------------------------------------------------------------

    def _settle(self, size: int, *, without: Collection[str] = ()) -> None:
        """Wait until the cluster is healthy and its clients find what they have written."""
        self._wait(lambda: self._unsettled(size, without) or self._unusable(), PATIENCE_S)

    def _wait(self, find_problem: Callable[[], object], patience_s: float) -> None:
        """Wait until there is no problem, and print each one."""
        began, said = time.monotonic(), None
        while problem := find_problem():
            if problem != said:
                print(f"{time.strftime('%H:%M:%S')}  {problem}", flush=True)
                said = problem
            if time.monotonic() - began > patience_s:
                raise TimeoutError(f"after {patience_s} s: {problem}")
            time.sleep(POLL_S)

    def _unsettled(self, size: int, without: Collection[str]) -> str:
        states = self._states()
        if states != f"{size} InService" or set(without) & set(self._instances()):
            return states
        if running := [each["Status"] for each in self._refreshes() if "EndTime" not in each]:
            return f"the instance refresh is {running[0]}"
        return status_problem(NAME, size)

    def _unusable(self) -> str:
        """Have the client in the VPC write a key and read all, in one transaction."""
        key = f"acceptance/{time.time_ns()}"
        try:
            found = self._keys(put_request(key))
        except ConnectionError as error:
            return str(error)
        lost, self._written = self._written - found, (self._written & found) | {key}
        if lost:
            raise RuntimeError(f"{len(lost)} keys that a client has written are lost")
        return ""

    # -- the client ---------------------------------------------------------------------------------------------------

    def _keys(self, *before: Mapping[str, Any]) -> set[str]:
        read = {"requestRange": {"key": encoded("acceptance/"), "range_end": encoded("acceptance0")}}
        found = self._transact(*before, read)["responses"][-1]["response_range"]["kvs"]
        return {b64decode(each["key"]).decode() for each in found}

    def _transact(self, *requests: Mapping[str, Any], **options: bool) -> Any:  # noqa: ANN401 - etcd's answer
        """Have the client send a transaction.

        Raises:
            ConnectionError: It has failed, or etcd has refused it.
        """
        endpoint = self._outputs().get("Endpoint") or f"https://{self._address()}:2379"
        request = {"endpoint": endpoint, "body": {"success": requests}, **options}
        answer = self._lambda.invoke(
            FunctionName=self._outputs(CLIENT_STACK)["ClientName"], Payload=json.dumps(request)
        )
        result = json.load(answer["Payload"])
        if "FunctionError" in answer:
            raise ConnectionError(f"a client cannot use {endpoint}: {result['errorMessage']}")
        return result

    def _address(self) -> str:
        """Return the address of a member, for a cluster without a DNS name."""
        found = self._ec2.describe_instances(InstanceIds=self._instances()[:1])
        return str(found["Reservations"][0]["Instances"][0]["PrivateIpAddress"])


def printed_repairs(cluster: str) -> list[list[str]]:
    """Return the commands that ``etcd-aws status`` gives for the group's problems."""
    done = subprocess.run(["etcd-aws", "status", cluster, "--output=json"], capture_output=True, text=True, check=False)
    return [shlex.split(problem["repair"]) for problem in json.loads(done.stdout)["group_problems"]]


def status_problem(cluster: str, size: int) -> str:
    """Return why ``etcd-aws status`` does not show a ready cluster of this size."""
    done = subprocess.run(["etcd-aws", "status", cluster, "--output=json"], capture_output=True, text=True, check=False)
    return problem_in(json.loads(done.stdout), size) if done.stdout else f"no status: {done.stderr.strip()}"


def problem_in(status: Mapping[str, Any], size: int) -> str:
    """Return why the members are not ready. Alarms do not count: some stay on for an hour after their cause."""
    if status["plan"]["decision"] != "Settled":
        return f"the controller is not done: {status['plan']['because']}"
    return "" if status["healthy_voters"] == status["voters"] == size else f"{status['healthy_voters']} healthy voters"


def put_request(key: str) -> Mapping[str, Any]:
    """Return the part of a transaction that writes a key."""
    return {"requestPut": {"key": encoded(key)}}


def encoded(text: str) -> str:
    """Return a string in base64, as etcd's JSON gateway expects it."""
    return b64encode(text.encode()).decode()


def _is_backup_bucket(bucket: Any, stacks: Collection[str]) -> bool:  # noqa: ANN401 - boto3's resource
    """Whether one of these stacks has created the bucket."""
    if bucket.name.startswith(tuple(f"{stack}-backups" for stack in stacks)):
        return True
    if not bucket.name.startswith(stack_name("etcd")):
        return False

    # CloudFormation shortens the stack's name in a bucket's name, but not in its tag.
    try:
        tags = {tag["Key"]: tag["Value"] for tag in bucket.Tagging().tag_set}
    except ClientError:  # it has none, or it is somebody else's
        return False
    return tags.get("aws:cloudformation:stack-name") in stacks
