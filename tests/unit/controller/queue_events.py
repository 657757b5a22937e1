"""Events as the controller's queue delivers them."""

import json


def terminated(instance_id: str) -> str:
    """Return the event of https://docs.aws.amazon.com/AWSEC2/latest/UserGuide/monitoring-instance-state-changes.html."""
    detail = {"instance-id": instance_id, "state": "terminated"}
    return json.dumps({"source": "aws.ec2", "detail-type": "EC2 Instance State-change Notification", "detail": detail})


def batch(*bodies: str) -> object:
    """Return the event with which Lambda delivers these messages."""
    return {"Records": [{"body": body} for body in bodies]}
