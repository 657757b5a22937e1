"""The lifecycle hooks of a group in the lab."""

from lab import Lab
from tests.lab.simulated import LAUNCH_HOOK, TERMINATE_HOOK

# A lab runs in real time, so the timeouts must be long enough for a busy machine.
HOOKS = [hook | {"HeartbeatTimeout": 3600} for hook in (LAUNCH_HOOK, TERMINATE_HOOK)]


def complete(lab: Lab, instance_id: str, hook: str = "etcd-launch", result: str = "CONTINUE") -> None:
    """Complete an instance's lifecycle action."""
    lab.autoscaling.complete_lifecycle_action(
        AutoScalingGroupName="etcd",
        LifecycleHookName=hook,
        InstanceId=instance_id,
        LifecycleActionResult=result,
    )
