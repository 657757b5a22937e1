"""``python -m infra.attach GROUP``, the earlier form of ``etcd-aws check-group``.

The exit code is 0 if the group can be attached, 1 if it is refused, and 2 if a call to AWS failed.
"""

import argparse
import os
import sys

from botocore.exceptions import BotoCoreError, ClientError

from ..support.aws_session import create_session
from .report import check


def main(arguments: list[str] | None = None) -> int:
    """Print the group, the reasons to refuse it, the recommendations, and how to deploy; return the exit code."""
    parser = argparse.ArgumentParser(
        prog="python -m infra.attach",
        description="Checks whether the controller can manage an existing Auto Scaling group. Changes nothing.",
    )
    parser.add_argument("group", help="name of the Auto Scaling group")
    parser.add_argument("--vpc-id", default="", help="the value for etcd:vpc_id; default: the group's VPC")
    parser.add_argument(
        "--members-security-group-id",
        default="",
        help="the value for etcd:members_security_group_id; default: the security group that all instances share",
    )
    options = parser.parse_args(arguments)

    region = os.environ.get("AWS_REGION")  # boto3 itself reads only AWS_DEFAULT_REGION
    try:
        session = create_session(region_name=region)
        report = check(session, options.group, vpc_id=options.vpc_id, security_group=options.members_security_group_id)
    except (BotoCoreError, ClientError) as error:
        sys.stderr.write(f"{options.group} could not be checked: {error}\n")
        return 2

    sys.stdout.write(f"{report}\n")
    return 1 if report.refused else 0


if __name__ == "__main__":
    sys.exit(main())
