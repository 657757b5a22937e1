"""boto3 clients with scripted responses. botocore checks all parameters and responses against AWS's API model."""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import Any

import boto3.session
from botocore.stub import Stubber

SESSION = boto3.session.Session(aws_access_key_id="test", aws_secret_access_key="test", region_name="eu-west-1")

ARN = "arn:aws:autoscaling:eu-west-1:123456789012:autoScalingGroup:0f2c8e9a:autoScalingGroupName/etcd"


@contextmanager
def scripted(client: Any) -> Iterator[Stubber]:
    """Script a client's responses. The block fails unless the code under test has requested all of them."""
    with Stubber(client) as stubber:
        yield stubber
        stubber.assert_no_pending_responses()


def asg_instance(instance_id: str, state: str = "InService", *, health: str = "Healthy") -> dict[str, Any]:
    """Return an instance as DescribeAutoScalingGroups lists it."""
    return {
        "InstanceId": instance_id,
        "InstanceType": "t3.small",
        "AvailabilityZone": "eu-west-1a",
        "LifecycleState": state,
        "HealthStatus": health,
        "LaunchTemplate": {"LaunchTemplateId": "lt-1", "LaunchTemplateName": "etcd", "Version": "1"},
        "ProtectedFromScaleIn": False,
    }


def asg(*instances: dict[str, Any], **fields: object) -> dict[str, Any]:
    """Return a response of DescribeAutoScalingGroups. ``fields`` adds or replaces fields of the group."""
    group = {
        "AutoScalingGroupName": "etcd",
        "AutoScalingGroupARN": ARN,
        "MinSize": 0,
        "MaxSize": 9,
        "DesiredCapacity": 3,
        "DefaultCooldown": 300,
        "AvailabilityZones": ["eu-west-1a"],
        "HealthCheckType": "EC2",
        "CreatedTime": datetime(2024, 1, 1, tzinfo=UTC),
        "Instances": list(instances),
    }
    return {"AutoScalingGroups": [group | fields]}


def ec2_instance(instance_id: str, ip: str | None, state: str = "running", *, minute: int = 0) -> dict[str, Any]:
    """Return an instance as DescribeInstances lists it. ``minute`` sets its launch time."""
    instance: dict[str, Any] = {
        "InstanceId": instance_id,
        "State": {"Code": 16, "Name": state},
        "LaunchTime": datetime(2024, 1, 1, 0, minute, tzinfo=UTC),
    }
    if ip is not None:
        instance["PrivateIpAddress"] = ip
    return instance


def ec2(*instances: dict[str, Any], **fields: object) -> dict[str, Any]:
    """Return a response of DescribeInstances. Auto Scaling launches each instance in its own reservation."""
    reservations = [
        {"ReservationId": f"r-{number}", "Instances": [instance]} for number, instance in enumerate(instances)
    ]
    return {"Reservations": reservations, **fields}
