"""Operates the account probes' Auto Scaling group, which has lifecycle hooks but no controller."""

from collections.abc import Mapping, Sequence
from contextlib import suppress

import boto3.session
from botocore.exceptions import ClientError

from acceptance.group import GroupReader
from acceptance.names import PROBE_NAME
from etcd_aws_cluster.api.names import LAUNCH_HOOK, TERMINATE_HOOK


class ProbeGroup(GroupReader):
    """Completes the group's lifecycle actions, but only when a probe calls :meth:`complete_hooks`."""

    def __init__(self, session: boto3.session.Session) -> None:
        super().__init__(session, PROBE_NAME)
        self._abandoned_instances: set[str] = set()
        self._max_abandoned = 0

    def abandon_next_launch(self) -> None:
        """Make :meth:`complete_hooks` abandon one more launching instance."""
        self._max_abandoned += 1

    def complete_hooks(self) -> Mapping[str, str]:
        """Complete all waiting lifecycle actions. Return the lifecycle states from before, by instance id."""
        states = self.lifecycle_states()
        for instance_id, state in states.items():
            if state == "Pending:Wait":
                self._complete_launch(instance_id)
            elif state == "Terminating:Wait":
                self._complete(TERMINATE_HOOK, instance_id, "CONTINUE")
        return states

    def settle(self) -> Sequence[str] | None:
        """Complete the waiting lifecycle actions. Return the instances if all of them were already in service."""
        states = self.complete_hooks()
        return list(states) if set(states.values()) == {"InService"} else None

    def terminate(self, instance_id: str) -> None:
        """Terminate an instance, so that the group replaces it."""
        self._autoscaling.terminate_instance_in_auto_scaling_group(
            InstanceId=instance_id, ShouldDecrementDesiredCapacity=False
        )

    def set_maintenance_policy(self, *, min_healthy_percent: int, max_healthy_percent: int) -> None:
        """Set the instance maintenance policy."""
        self._autoscaling.update_auto_scaling_group(
            AutoScalingGroupName=PROBE_NAME,
            InstanceMaintenancePolicy={
                "MinHealthyPercentage": min_healthy_percent,
                "MaxHealthyPercentage": max_healthy_percent,
            },
        )

    def remove_maintenance_policy(self) -> None:
        """Remove the instance maintenance policy, which AWS does for the value -1."""
        self.set_maintenance_policy(min_healthy_percent=-1, max_healthy_percent=-1)

    def _complete_launch(self, instance_id: str) -> None:
        if len(self._abandoned_instances) < self._max_abandoned:
            self._abandoned_instances.add(instance_id)
        result = "ABANDON" if instance_id in self._abandoned_instances else "CONTINUE"
        self._complete(LAUNCH_HOOK, instance_id, result)

    def _complete(self, hook: str, instance_id: str, result: str) -> None:
        with suppress(ClientError):  # an earlier call has already completed the action
            self._autoscaling.complete_lifecycle_action(
                AutoScalingGroupName=PROBE_NAME,
                LifecycleHookName=hook,
                InstanceId=instance_id,
                LifecycleActionResult=result,
            )
