"""Questions of ``--first`` that lose their group if AWS's answer is no. So each has a stack of its own."""

import json
import re
import time
from collections.abc import Iterator
from typing import Any

import boto3.session
from botocore.exceptions import ClientError

from acceptance.names import PROBE_NAME
from acceptance.probe_stack import ProbeStack
from acceptance.probe_template import MAX_SIZE, group_resources
from acceptance.waiting import wait_until, wait_until_resolved
from acceptance.workspace import ROOT
from etcd_aws_cdk.settings.model import Settings
from etcd_aws_cluster.api.names import ACTIVE_REFRESH_STATES, LAUNCH_HOOK, TERMINATE_HOOK

_TIMEOUT_S = 900
_POLICY_PAGE = ROOT / "docs" / "roles.md"
_REFUSED = "REFUSED"
_PROTECTED_OUTCOMES = {"UPDATE_ROLLBACK_COMPLETE": "rolled back", _REFUSED: "refused at once"}


class DestructiveProbes:
    """Probes that each create a stack. Run ``AccountProbes.clean_up`` after each probe, to delete its stack."""

    def __init__(self, session: boto3.session.Session, settings: Settings) -> None:
        self._stack = ProbeStack(session, settings)
        self._autoscaling = session.client("autoscaling")

    def remove_protected_group(self) -> Iterator[str]:
        """Does the manual's stack policy stop a deployment that removes the group, before anything is deleted?"""
        yield "expected: yes. Other updates pass, and so does the removal once the policy is lifted"
        policy = documented_stack_policy("Group")
        self._stack.begin_creation(group_resources(size=0))
        self._stack.wait_until_created()
        self._stack.set_policy(policy)

        status = self._stack.update(group_resources(size=0, max_size=MAX_SIZE + 1))
        if status != "UPDATE_COMPLETE":
            raise RuntimeError(f"with the policy, an ordinary update of the group ended as {status}")

        # This also removes the launch template. Like a cluster's controller, it is not named in the policy.
        resources_before = set(self._stack.resource_statuses())
        outcome = self._attempt_removal()
        if removed := resources_before - set(self._stack.resource_statuses()):
            raise RuntimeError(f"despite the policy, the stack has lost {', '.join(sorted(removed))}")
        if outcome not in _PROTECTED_OUTCOMES:
            raise RuntimeError(f"with the policy, the removal ended as {outcome}")
        yield f"AWS: yes, the removal was {_PROTECTED_OUTCOMES[outcome]}"

        self._stack.set_policy({"Statement": policy["Statement"][:1]})
        status = self._stack.update({})
        if status != "UPDATE_COMPLETE":
            raise RuntimeError(f"after the policy was lifted, the removal ended as {status}")

    def _attempt_removal(self) -> str:
        """Deploy a template without the group. Return the stack's final status, or ``_REFUSED``."""
        try:
            return self._stack.update({})
        except ClientError as error:
            if not _is_refusal_by_policy(error):
                raise
        return _REFUSED

    def abandon_first_launch(self) -> Iterator[str]:
        """Does CloudFormation survive that the first instance of a group is abandoned?"""
        yield "expected: yes, the group launches another one"
        began_at = time.monotonic()
        self._stack.begin_creation(group_resources())
        self._stack.group.abandon_next_launch()
        self._stack.wait_until_created()
        yield f"AWS: CREATE_COMPLETE after {time.monotonic() - began_at:.0f} s"

    def delete_hooks_during_refresh(self) -> Iterator[str]:
        """Does the old instance stay if a stuck refresh is cancelled, and the hooks are deleted right afterwards?"""
        yield "expected: yes. Otherwise deleting an attached group's stack during a refresh costs members"
        group = self._stack.group
        self._stack.begin_creation(group_resources())
        self._stack.wait_until_created()
        (old_instance,) = group.instance_ids()
        self._start_stuck_refresh()

        # These are the calls of an attached group's stack when it is deleted, in the same order.
        self._autoscaling.cancel_instance_refresh(AutoScalingGroupName=PROBE_NAME)
        yield from self._delete_terminate_hook()
        self._delete_hook(LAUNCH_HOOK)

        def unfinished_work() -> str | None:
            status = group.refreshes()[0]["Status"]
            if status in ACTIVE_REFRESH_STATES:
                return f"the refresh is {status}"
            if list(group.lifecycle_states().values()) != ["InService"]:
                return f"the group has {group.state_summary()}"
            return None

        wait_until_resolved(unfinished_work, _TIMEOUT_S)
        status = group.refreshes()[0]["Status"]
        if group.instance_ids() != [old_instance]:
            raise RuntimeError(f"the refresh is {status}, and has replaced the old instance")
        yield f"AWS: yes, the refresh is {status}"

    def _start_stuck_refresh(self) -> None:
        """Start a refresh, and return when its new instance waits at the launch hook, which nothing completes."""
        # The worst case for an attached group: if it has an instance too many, it terminates a member.
        self._autoscaling.update_auto_scaling_group(
            AutoScalingGroupName=PROBE_NAME, TerminationPolicies=["OldestInstance"]
        )
        self._autoscaling.start_instance_refresh(
            AutoScalingGroupName=PROBE_NAME, Preferences={"MinHealthyPercentage": 100, "MaxHealthyPercentage": 100}
        )
        group = self._stack.group
        wait_until(lambda: bool(group.instance_ids("Pending:Wait")), "no instance waits at the launch hook", _TIMEOUT_S)

    def _delete_terminate_hook(self) -> Iterator[str]:
        """Delete the terminate hook, and report whether the group's policy to retain instances prevents that."""
        try:
            self._delete_hook(TERMINATE_HOOK)
        except ClientError as error:
            yield f"AWS keeps the terminate hook of a group that retains instances: {error}"
            self._autoscaling.update_auto_scaling_group(
                AutoScalingGroupName=PROBE_NAME,
                InstanceLifecyclePolicy={"RetentionTriggers": {"TerminateHookAbandon": "terminate"}},
            )
            self._delete_hook(TERMINATE_HOOK)
        else:
            yield "AWS deletes the terminate hook even if the group retains instances"

    def _delete_hook(self, name: str) -> None:
        self._autoscaling.delete_lifecycle_hook(AutoScalingGroupName=PROBE_NAME, LifecycleHookName=name)


def _is_refusal_by_policy(error: ClientError) -> bool:
    """Whether UpdateStack has refused a template because it lacks the group that the stack policy names."""
    names_group = re.search(r"LogicalResourceId/Group\b", str(error)) is not None
    return names_group and error.response["Error"]["Code"] == "ValidationError"


def documented_stack_policy(logical_id: str) -> dict[str, Any]:
    """Return the manual's stack policy for the group with this logical id."""
    examples = re.findall(r"```json\n(.*?)```", _POLICY_PAGE.read_text("utf-8"), re.DOTALL)
    (policy,) = (example for example in examples if "Update:Delete" in example)
    return dict(json.loads(policy.replace("GROUP_ID", logical_id)))
