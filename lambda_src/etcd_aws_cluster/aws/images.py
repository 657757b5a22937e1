"""Compares the members' machine images with the newest image from the same publisher."""

from collections.abc import Sequence
from datetime import datetime
from typing import TYPE_CHECKING

from ..api.payloads import ImageReport
from .errors import aws_call

if TYPE_CHECKING:
    from mypy_boto3_ec2.client import EC2Client
    from mypy_boto3_ssm.client import SSMClient


def oldest_image(ec2: EC2Client, ssm: SSMClient, instances: Sequence[str], parameter: str) -> ImageReport | None:
    """Report the oldest image that the instances run, and any newer published image. None if there are no instances.

    A deregistered image counts as the oldest.

    Args:
        parameter: The SSM parameter with the ID of the publisher's newest image. Empty if there is no such parameter.
    """
    if not instances:
        return None

    with aws_call("DescribeImages", "the members"):
        running = _images_of(ec2, instances)
        if not running:
            return None
        newest = _published_image(ssm, parameter)
        image_ids = (running | {newest}) if newest else running
        images = ec2.describe_images(ImageIds=sorted(image_ids))["Images"]
    created_at = {image["ImageId"]: datetime.fromisoformat(image["CreationDate"]) for image in images}

    # EC2 does not describe deregistered images, so their age is unknown.
    deregistered = running - created_at.keys()
    if deregistered:
        newer = "" if newest in running else newest
        return {"id": min(deregistered), "created_at": None, "newer": newer}

    oldest = min(running, key=lambda image_id: created_at[image_id])
    has_newer = newest in created_at and created_at[newest] > created_at[oldest]
    newer = newest if has_newer else ""
    return {"id": oldest, "created_at": created_at[oldest].isoformat(timespec="seconds"), "newer": newer}


def _images_of(ec2: EC2Client, instances: Sequence[str]) -> set[str]:
    reservations = ec2.describe_instances(Filters=[{"Name": "instance-id", "Values": instances}])["Reservations"]
    return {instance["ImageId"] for reservation in reservations for instance in reservation["Instances"]}


def _published_image(ssm: SSMClient, parameter: str) -> str:
    """Return the image ID in the publisher's parameter. Empty if there is no such parameter."""
    if not parameter:
        return ""
    parameters = ssm.get_parameters(Names=[parameter])["Parameters"]
    return parameters[0]["Value"] if parameters else ""
