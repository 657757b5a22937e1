"""Machine images with a creation date, and the public parameters that name the newest one."""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

import re
import time
from typing import Any, Final

from ministack.services import ec2, ssm

FIRST: Final = "ami-0c2023a1b2c3d4e5f"
_EARLIER: Final = "ami-0c2023a1b2c3d4e00"
_PARAMETERS: Final = "/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-{kernel}-{arch}"
_DAY_S: Final = 24 * 3600
_created: dict[str, float] = {}
broken: set[str] = set()
"""Images whose instances never start the agent."""
deregistered: set[str] = set()
"""Images that EC2 neither lists nor launches."""


def install() -> None:
    """Have DescribeImages tell when each image was created, let DeregisterImage remove it, and publish the first."""
    plain = ec2._ACTION_MAP["DescribeImages"]
    plain_deregister = ec2._ACTION_MAP["DeregisterImage"]

    def with_date(found: re.Match[str]) -> str:
        created = time.gmtime(_created.get(found[1], 0))
        return f"{found[0]}<creationDate>{time.strftime('%Y-%m-%dT%H:%M:%S.000Z', created)}</creationDate>"

    def describe(parameters: dict[str, Any]) -> Any:  # noqa: ANN401  # MiniStack's answer
        code, headers, body = plain(parameters)
        return code, headers, re.sub("<imageId>([^<]+)</imageId>", with_date, body.decode()).encode()

    def deregister(parameters: dict[str, Any]) -> Any:  # noqa: ANN401  # MiniStack's answer
        (image_id,) = parameters["ImageId"]
        if image_id not in _created:
            return plain_deregister(parameters)
        deregistered.add(image_id)
        ec2._STUB_AMIS[:] = [image for image in ec2._STUB_AMIS if image[0] != image_id]
        return ec2._xml(200, "DeregisterImageResponse", "<return>true</return>")

    ec2._ACTION_MAP["DescribeImages"] = describe
    ec2._ACTION_MAP["DeregisterImage"] = deregister
    publish(_EARLIER, age_days=30)
    publish(FIRST, age_days=10)


def publish(image_id: str, *, age_days: float = 0, boots: bool = True) -> None:
    """Make an image the newest of Amazon Linux. PutParameter cannot write these parameters."""
    _created[image_id] = time.time() - age_days * _DAY_S
    if not boots:
        broken.add(image_id)
    if all(each[0] != image_id for each in ec2._STUB_AMIS):
        name = f"al2023-ami-2023.6.{time.strftime('%Y%m%d', time.gmtime(_created[image_id]))}.0-kernel-6.1-x86_64"
        ec2._STUB_AMIS.append((image_id, name, "Amazon Linux 2023 AMI", "", "/dev/xvda", "137112412989", "amazon"))
    reserved, ssm._reserved_name_error = ssm._reserved_name_error, lambda _name: None
    for kernel in ("6.1", "6.12", "default"):
        for arch in ("x86_64", "arm64"):
            name = _PARAMETERS.format(kernel=kernel, arch=arch)
            request = {"Name": name, "Value": image_id, "Type": "String", "DataType": "aws:ec2:image"}
            ssm._put_parameter({**request, "Overwrite": True})
    ssm._reserved_name_error = reserved
