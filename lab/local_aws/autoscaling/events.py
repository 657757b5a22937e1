"""The events that Auto Scaling puts on the event bus, with the fields that the controller's rule, or a reader, needs.

https://docs.aws.amazon.com/autoscaling/ec2/userguide/ec2-auto-scaling-event-reference.html
"""

from typing import TYPE_CHECKING, Any

from .model import LAUNCHING

if TYPE_CHECKING:
    from .model import Action, Group, Instance


def lifecycle_event(group: Group, instance: Instance, action: Action) -> dict[str, Any]:
    """The event of an instance that entered a wait state."""
    region, account = group.arn.split(":")[3:5]
    verb = "launch" if action.hook.transition == LAUNCHING else "terminate"
    return {
        "source": "aws.autoscaling",
        "detail-type": f"EC2 Instance-{verb} Lifecycle Action",
        # Recorded: radkawar/stackd, refresh_native.json.
        "resources": [group.arn, f"arn:aws:ec2:{region}:{account}:instance/{instance.instance_id}"],
        "detail": {
            "AutoScalingGroupName": group.name,
            "EC2InstanceId": instance.instance_id,
            "LifecycleActionToken": action.token,
            "LifecycleHookName": action.hook.name,
            "LifecycleTransition": action.hook.transition,
        },
    }
