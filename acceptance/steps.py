"""The steps of the acceptance test."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import tempfile
import time
from collections import Counter
from collections.abc import Iterator

from botocore.exceptions import ClientError

from acceptance import example
from acceptance.clean_up import delete_each
from acceptance.constants import (
    CLIENT,
    CLONE,
    COMMAND_S,
    EVENT_S,
    EXAMPLE_CLIENT,
    EXAMPLE_S,
    FIRST_EVALUATION_S,
    FIRST_LOG_LINE,
    FIXED,
    FOLDER,
    IMAGE,
    LARGER,
    PATIENCE_S,
    QUIET_S,
    ROOT,
    SCHEDULE_S,
    SEPARATE_VOLUME,
    SIZE,
)
from acceptance.driver import Driver, encoded, printed_repairs, put_request
from acceptance.names import CLIENT_STACK, NAME, OPERATOR_ROLE, PLAIN, STACK
from acceptance.permissions import missing_log_events, use_own_session
from acceptance.report import NotTriedError
from acceptance.window import open_window
from etcd_aws.client.alarm_recipients import describe_missing_recipients
from etcd_aws_cdk.settings.recommended import as_context
from etcd_aws_cdk.settings.rules import read_settings
from etcd_aws_cluster.api.names import member_log_group, stack_name
from etcd_aws_cluster.api.parameters import Parameter


class Acceptance(Driver):
    """The steps. They yield what AWS did where its documentation leaves that open."""

    _why_no_copy = "the copy was not deployed"

    def deploy(self) -> Iterator[str]:
        """Deploy three members with etcd-aws init and cdk deploy."""
        self._elsewhere.create_roles()
        _make_clone()
        self._run("etcd-aws", "init", NAME, "--production", f"--admin-role={OPERATOR_ROLE}", "--yes")
        written = json.loads((CLONE / "cdk.json").read_bytes())["context"]
        written["etcd:etcd_alarm_days"] = 3650  # otherwise an alarm would fire only because this clone is old
        clients = [*written["etcd:clients"], CLIENT, EXAMPLE_CLIENT]
        self._settings = {**written, **self._overrides, "etcd:clients": clients}
        self._write_settings({})
        if not self._exists("CDKToolkit"):  # an existing one may be customized
            self._run("npx", "cdk", "bootstrap")
        try:
            self._deploy()
        except subprocess.SubprocessError:
            yield from self._console_output(NAME)
            raise
        yield f"when cdk deploy ended, the group had {self._states()}"
        yield f"warnings of the preflight check: {self._outputs()['PreflightWarnings']}"

        self._deploy_client()
        self._settle(SIZE)

    def authenticate(self) -> None:
        """Use a client's secret, and try what the client may not do."""
        self._transact(put_request("acceptance/secret"), from_secret=True)
        for key, is_anonymous in (("elsewhere", False), ("acceptance/anonymous", True)):
            try:
                self._transact(put_request(key), anonymous=is_anonymous)
            except ConnectionError as error:
                if "permission denied" not in str(error):
                    raise
            else:
                raise RuntimeError(f"a client could write {key}, expected that etcd denies it")

    def invoke_the_example(self) -> None:
        """Invoke the Lambda function of examples/shop, which connects with its secret's name."""
        function = self._outputs(CLIENT_STACK)["ExampleName"]
        self._wait(lambda: example.invocation_problem(self._session, function, self._address()), EXAMPLE_S)

    def check_alarms(self) -> Iterator[str]:
        """See that no alarm has fired for the new cluster, and that the status knows who would get it."""
        self._wait(lambda: "OK" not in self._alarms().values() and "no alarm is evaluated yet", FIRST_EVALUATION_S)
        alarms = self._alarms()
        yield ", ".join(f"{count} {state}" for state, count in Counter(alarms.values()).items())
        if fired := [name for name, state in alarms.items() if state == "ALARM" or self._has_fired(name)]:
            raise RuntimeError(f"these have fired: {', '.join(fired)}")

        # The status finds the alarms by the names that CloudFormation has given them.
        warning = describe_missing_recipients(self._session, NAME)
        yield f"about recipients, the status says: {warning.splitlines()[0] if warning else 'nothing'}"
        has_recipient = self._settings.keys() & {"etcd:alarm_email", "etcd:alarm_topic_arn"}
        if not warning and not has_recipient:
            raise RuntimeError("the status does not notice that no alarm reaches anybody")

    def read_boot_logs(self) -> Iterator[str]:
        """Look in CloudWatch for what the members logged before their CloudWatch agent ran."""
        if not read_settings(self._settings).member_logs:
            raise NotTriedError("this needs etcd:member_logs")

        paginator = self._logs.get_paginator("filter_log_events")
        instances = self._instances()
        complete_logs = 0
        for instance in instances:
            pages = paginator.paginate(logGroupName=member_log_group(NAME), logStreamNamePrefix=f"{instance}-boot")
            if any(FIRST_LOG_LINE in message for message in pages.search("events[].message")):
                complete_logs += 1
        # The lab has no CloudWatch agent, so a missing log cannot fail this step.
        yield f"{complete_logs} of {len(instances)} members have the beginning of their log in CloudWatch, expected all"

    def lose_an_instance(self) -> None:
        """Terminate an instance, and see that its replacement pages nobody."""
        lost = self._instances()[:1]
        self._ec2.terminate_instances(InstanceIds=lost)
        self._settle(SIZE, without=lost)
        if any(self._has_fired(name) for name in self._alarms() if "QuorumAtRisk" in name):
            raise RuntimeError("QuorumAtRisk has fired, although the instance was replaced automatically")

    def repair_the_hooks(self) -> Iterator[str]:
        """Remove the retention policy and the lifecycle hooks, and run the commands that the status prints."""
        if not shutil.which("aws"):
            raise NotTriedError("this needs the AWS CLI on the PATH")

        hooks = self._hooks()
        policy = self._group()["InstanceLifecyclePolicy"]
        try:
            self._autoscaling.update_auto_scaling_group(
                AutoScalingGroupName=NAME,
                InstanceLifecyclePolicy={"RetentionTriggers": {"TerminateHookAbandon": "terminate"}},
            )
            for name in hooks:
                self._autoscaling.delete_lifecycle_hook(AutoScalingGroupName=NAME, LifecycleHookName=name)
            problem_count = len(hooks) + 1
            self._wait(lambda: len(printed_repairs(NAME)) < problem_count and "the status misses a change", EVENT_S)
        finally:
            for command in printed_repairs(NAME):
                self._run(*command)

        self._wait(lambda: self._hooks() != hooks and "the hooks differ from the stack's", EVENT_S)
        self._wait(lambda: self._group().get("InstanceLifecyclePolicy") != policy and "the policy differs", EVENT_S)
        yield "the printed commands have recreated the hooks and the retention policy as CloudFormation made them"

    def refresh(self) -> None:
        """Replace all instances."""
        old = self._instances()
        self._run("etcd-aws", "refresh", NAME, "--yes")
        self._settle(SIZE, without=old)

    def change(self) -> None:
        """Deploy working hours, a maintenance window, and a setting that replaces all instances."""
        old = self._instances()
        zone = f"Etc/GMT{(time.gmtime().tm_hour + 8) % 24 - 12:+d}"  # where it is 4 o'clock, long before they end
        changes = {"etcd:compaction_retention_hours": "2", "etcd:working_hours": f"1:00-23:00 {zone}"}
        self._settings = {**self._settings, **changes, "etcd:maintenance_window": f"Sun 20:00 {zone}"}
        self._ssm.put_parameter(Name=IMAGE, Value=self._image(), Type="String", Overwrite=True)
        from etcd_aws_cdk.parts.image import image_parameter_id  # noqa: PLC0415 - importing CDK takes seconds

        name = image_parameter_id(read_settings(self._settings))  # later deployments keep its value
        self._deploy({}, f"--parameters={name}={IMAGE}")
        self._settle(SIZE, without=old)

    def patch(self) -> Iterator[str]:
        """Publish another image, and have EventBridge Scheduler make the call of the maintenance window."""
        old, (running,) = self._instances(), self._ec2.describe_images(ImageIds=[self._image()])["Images"]
        any_date = re.sub(r"(\d+\.)?\d{8}(\.\d+)?", "*", running["Name"])
        found = self._ec2.describe_images(Owners=[running["OwnerId"]], Filters=[{"Name": "name", "Values": [any_date]}])
        others = (each for each in found["Images"] if each["ImageId"] != running["ImageId"])
        other = max(others, key=lambda each: each["CreationDate"])["ImageId"]
        self._ssm.put_parameter(Name=IMAGE, Value=other, Type="String", Overwrite=True)
        template = self._group()["LaunchTemplate"]["LaunchTemplateId"]
        open_window(self._cloudformation, self._scheduler, STACK, in_s=SCHEDULE_S)
        self._settle(SIZE, without=old)
        self._wait(lambda: (status := self._stack()["StackStatus"]) != "UPDATE_COMPLETE" and status, PATIENCE_S)
        if self._image() != other or self._group()["LaunchTemplate"]["LaunchTemplateId"] == template:
            raise RuntimeError(f"expected {other} in a new launch template, on which the rollback relies")
        yield "the schedule's call has updated the stack, and CloudFormation has replaced the launch template"

    def connect(self) -> None:
        """Reach etcd through Session Manager as the operator, who may not log in to a host."""
        if not all(map(shutil.which, ("aws", "session-manager-plugin", "etcdctl"))):
            raise NotTriedError("this needs the AWS CLI, its Session Manager plugin and etcdctl on the PATH")
        key = min(self._written)
        if key not in self._as_operator("connect", NAME, "--", "etcdctl", "get", key):
            raise RuntimeError(f"etcdctl did not find {key}")
        try:
            self._operator_client("ssm").start_session(Target=self._instances()[0])
        except ClientError as error:
            if "AccessDenied" not in str(error):
                raise
        else:
            raise RuntimeError("the operator's role could start a shell")

    def end_own_session(self) -> Iterator[str]:
        """Resume and terminate a session as the operator who has started it."""
        yield use_own_session(self._ssm, self._operator_client("ssm"), self._instances()[0])

    def resize(self) -> Iterator[str]:
        """Grow to five members by hand, deploy, and go back to three."""
        self._resize(LARGER)
        yield self._deploy_broken()  # refused, because a rollback would go back to the template's size
        yield f"the group now wants {self._group()['DesiredCapacity']} instances"
        self._resize(SIZE)

    def roll_back(self) -> Iterator[str]:
        """Deploy an etcd that does not exist."""
        old, template, refreshes = self._instances(), self._group()["LaunchTemplate"], len(self._refreshes())
        yield self._deploy_broken()
        now = self._group()["LaunchTemplate"]
        same = "as before" if now == template else f"before it had {template}"
        yield f"the group has version {now['Version']} of {now['LaunchTemplateName']}, {same}"
        self._settle(SIZE)
        for each in self._refreshes()[:-refreshes]:  # a rollback may start one too
            seconds = (each["EndTime"] - each["StartTime"]).total_seconds()
            yield f"an instance refresh was {each['Status']} after {seconds:.0f} s"
        yield f"{len(set(old) & set(self._instances()))} of {SIZE} old instances are left"

    def stop_and_start(self) -> Iterator[str]:
        """Stop the cluster with a scheduled action, and start it with another one."""
        if not self._is_found_by_tag():
            raise RuntimeError("EC2 finds no instance by the group's tag, so a start could look like a stopped cluster")
        self._schedule(0)
        self._wait(lambda: self._instances() and self._states(), PATIENCE_S)
        final = json.loads(self._ssm.get_parameter(Name=Parameter.FINAL_SNAPSHOT.of(NAME))["Parameter"]["Value"])
        self._schedule(SIZE)
        self._settle(SIZE)
        if final.get("skipped") or not final.get("key"):
            raise RuntimeError(f"the final snapshot was not verified completely: {final}")
        yield "the function started etcd on the final snapshot before the instances were terminated"

    def restore_keys(self) -> None:
        """Delete a key, and restore only that key."""
        key = min(self._written)
        revision = self._transact({"requestDeleteRange": {"key": encoded(key)}})["header"]["revision"]
        self._run("etcd-aws", "restore-keys", NAME, key, f"--before={revision}", "--yes")
        self._settle(SIZE)

    def wake_the_controller(self) -> Iterator[str]:
        """Write a void restore request while the controller's schedule is disabled."""
        schedule = self._physical_id("ControllerScheduleRule", "AWS::Events::Rule")
        log_group = self._physical_id("ControllerLog", "AWS::Logs::LogGroup")
        self._events.disable_rule(Name=schedule)
        try:
            self._wait(lambda: self._has_logged(log_group, time.time() - QUIET_S) and "it still runs", PATIENCE_S)
            began = time.time()
            self._ssm.put_parameter(Name=Parameter.RESTORE_REQUEST.of(NAME), Value="{}", Type="String", Overwrite=True)
            self._wait(lambda: not self._has_logged(log_group, began) and "the controller has not run", EVENT_S)
            yield f"Parameter Store's event started the controller within {time.time() - began:.0f} s"
        finally:
            self._events.enable_rule(Name=schedule)

    def export_and_import(self) -> None:
        """Export a snapshot into a file as the operator, and import it."""
        with tempfile.TemporaryDirectory(dir=FOLDER) as folder:
            self._as_operator("backup", NAME, f"--out={folder}/exported.db")
            self._restore_from(f"{folder}/exported.db")

    def clone(self) -> None:
        """Clone a snapshot with a copy inside S3. To save a second cluster, the source is the same one."""
        (taken,) = json.loads(self._as_operator("backup", NAME, "--output=json"))
        self._restore_from(f"cluster:{NAME}", f"--at={taken['key']}@{taken['time']}")

    def restore(self) -> None:
        """Take a snapshot, terminate all instances, and restore."""
        self._run("etcd-aws", "backup", NAME)
        self._ec2.terminate_instances(InstanceIds=self._instances())
        self._run("etcd-aws", "restore", NAME, "--yes", "--force")
        self._settle(SIZE)

    def protect(self) -> None:
        """Deploy a KMS key and tags, and a copy in another region if the account allows that."""
        old = self._instances()
        added = {**self._elsewhere.create_key(), "etcd:tags": "purpose=acceptance"}
        try:
            added |= self._elsewhere.create_copy(OPERATOR_ROLE)
        except NotTriedError as reason:
            self._why_no_copy = str(reason)

        self._deploy(added)
        self._settings = {**self._settings, **added}
        self._settle(SIZE, without=old)

    def restore_from_copy(self) -> Iterator[str]:
        """Restore from the copy in another region."""
        if "etcd:backup_copy" not in self._settings:
            raise NotTriedError(self._why_no_copy)

        self._run("etcd-aws", "backup", NAME)
        began = time.monotonic()
        self._wait(self._copy_lag, PATIENCE_S)
        yield f"S3 replicated an encrypted snapshot within {time.monotonic() - began:.0f} s"
        self._restore_from(f"s3://{self._settings['etcd:backup_copy']}/manual.db")

    def log_with_the_key(self) -> Iterator[str]:
        """See that the controller still writes its log, which the KMS key now encrypts."""
        if "etcd:kms_key" not in self._settings:
            raise RuntimeError("the KMS key was not deployed")
        log_group = self._physical_id("ControllerLog", "AWS::Logs::LogGroup")
        began = time.time()
        self._wait(lambda: missing_log_events(self._logs, log_group, began), FIRST_EVALUATION_S)
        yield f"the encrypted log had a new event after {time.time() - began:.0f} s"

    def read_the_ca(self) -> None:
        """Try to read the CA with a role whose own policy allows that."""
        pages = self._cloudformation.get_paginator("list_stack_resources").paginate(StackName=STACK)
        resources = (each for page in pages for each in page["StackResourceSummaries"])
        secrets = (each for each in resources if each["ResourceType"] == "AWS::SecretsManager::Secret")
        arn = next(each["PhysicalResourceId"] for each in secrets if "CertificatesCa" in each["LogicalResourceId"])
        client = self._operator_client("secretsmanager")
        for version in ({"VersionId": "certificate-authority-generation-0001"}, {"VersionStage": "generation-1"}):
            try:
                client.get_secret_value(SecretId=arn, **version)
            except ClientError as error:
                if "AccessDenied" not in str(error):
                    raise
            else:
                raise RuntimeError(f"the CA's key could be read with {version}")

    def use_plain_template(self) -> Iterator[str]:
        """Create, update and delete a second cluster with etcd-aws template. The update adds a separate data volume."""
        if not shutil.which("aws"):
            raise NotTriedError("this needs the AWS CLI on the PATH")

        shared = {key: value for key, value in self._overrides.items() if key not in {*FIXED, "etcd:vpc_cidr"}}
        settings = {**as_context(), **shared, "etcd:size": "1", "etcd:vpc_id": self._network()["VpcId"]}
        first_instances = self._deploy_plain(settings)
        if self._deploy_plain({**settings, **SEPARATE_VOLUME}) & first_instances:
            raise RuntimeError("the update has not replaced the member")
        yield "the member was replaced without a service role"
        yield "the new member has formatted its separate volume, and runs etcd on it"

        self._run("etcd-aws", "destroy", PLAIN, "--yes")

    def list_alarms(self) -> Iterator[str]:
        """List the alarms that have fired during all this, and see that ControllerNotRunning began as OK."""
        yield ", ".join(filter(self._has_fired, self._alarms())) or "none"

        # check_alarms comes too early for this alarm, which has a warm-up.
        (alarm,) = (name for name in self._alarms() if "ControllerNotRunning" in name)
        self._wait(lambda: not self._evaluated_states(alarm) and f"{alarm} is still warming up", 2 * FIRST_EVALUATION_S)
        if self._evaluated_states(alarm)[0] == "ALARM":
            raise RuntimeError(f"{alarm} fired as soon as its warm-up had ended")

    def recover(self) -> None:
        """Wait until the cluster is healthy after the failed step."""
        self._resize(SIZE)

    def destroy(self) -> Iterator[str]:
        """Disable the deletion protection, and delete the stack."""
        self._delete_client()
        self._deploy({"etcd:deletion_protection": False})

        instances, waited, until = self._instances(), set[str](), time.monotonic() + COMMAND_S
        with subprocess.Popen(["npx", "cdk", "destroy", "--force"], cwd=CLONE) as cdk:
            while cdk.poll() is None:
                waited.update(self._instances("Terminating:"))  # Terminating:Wait, then Terminating:Proceed
                time.sleep(1)
                if time.monotonic() > until:
                    cdk.terminate()
        yield f"{len(waited)} of {len(instances)} instances were seen in their terminate hook"
        if cdk.returncode:
            yield f"cdk destroy failed with {cdk.returncode}, so etcd-aws destroy does it"

    def clean_up(self) -> Iterator[str]:
        """Delete what is left, also after a failed step."""
        notes: list[str] = []

        def delete_elsewhere() -> None:
            notes.extend(self._elsewhere.delete(is_key_in_use=self._exists(STACK)))

        delete_each(
            {
                f"the stack {CLIENT_STACK}": self._delete_client,
                f"the cluster {PLAIN}": lambda: self._delete_cluster(PLAIN, stack_name(PLAIN)),
                # Releases up to 0.4.0 named the stack after the cluster.
                f"the cluster {NAME} and its KMS key": lambda: self._delete_cluster(NAME, STACK, NAME),
                "the roles, the key and the copy": delete_elsewhere,
            }
        )
        yield from notes
        yield "deleted its backups, parameters and logs too. CDKToolkit and the buckets with the uploaded code stay"


def _make_clone() -> None:
    """Make a folder with this clone's app and tools, and with a cdk.json that has no settings."""
    shutil.rmtree(CLONE, ignore_errors=True)
    CLONE.mkdir(parents=True)
    for name in ("app.py", "infra", "node_modules", "package.json"):
        (CLONE / name).symlink_to(ROOT / name)

    config = json.loads((ROOT / "cdk.json").read_bytes())
    config["context"] = {key: value for key, value in config["context"].items() if not key.startswith("etcd:")}
    (CLONE / "cdk.json").write_text(json.dumps(config), encoding="utf-8")
