"""Finds what a run has created and not yet deleted, for the end of the report."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

import boto3.session
from botocore.exceptions import ClientError

from acceptance.clean_up import clean_up_command
from acceptance.cluster_deleter import backup_buckets
from acceptance.group import launched_instances
from acceptance.names import COPY_STACK, GROUPS, HOME_STACKS, STACKS_BY_CLUSTER
from acceptance.run_folder import utc_time
from acceptance.stacks import StackReader
from acceptance.support_stacks import REGION_DENIED, copy_region
from acceptance.waiting import run_with_time_limit

_TIME_LIMIT_S = 30
_COSTLY_TYPES = {
    "AWS::EC2::NatGateway": "NAT gateway",
    "AWS::EC2::EIP": "Elastic IP address",
    "AWS::KMS::Key": "KMS key",
}


class _Observation(NamedTuple):
    time: str
    resources: Sequence[str]
    other_regions: Sequence[str]


class Leftovers:
    """Remembers its last observation, because nothing can be looked up once the credentials have expired."""

    def __init__(self, session: boto3.session.Session) -> None:
        self._region = session.region_name
        self._copy_region = copy_region(self._region)
        self._ec2 = session.client("ec2")
        self._s3 = session.client("s3")
        self._stacks = StackReader(session.client("cloudformation"))
        self._copy_stacks = StackReader(session.client("cloudformation", region_name=self._copy_region))
        self._observation = _Observation(utc_time(), resources=(), other_regions=())

    def observe(self) -> str | None:
        """Look at the account. Return the error if that fails."""
        return run_with_time_limit({"account": self._observe}, _TIME_LIMIT_S).get("account")

    def conclusion(self, *, has_clean_up_failed: bool) -> list[str]:
        """Look once more, and return where this has looked, what still costs money, and how to delete it."""
        error = self.observe()
        observation = self._observation
        resources = [f"  {resource}" for resource in observation.resources]
        command = clean_up_command(self._region)

        if error:
            lines = [f"Cannot find out what is left in {self._region}: {error}"]
            if resources:
                lines += [f"These existed at {observation.time} UTC, and MAY STILL COST MONEY:", *resources]
            lines.append(f"Whatever the run has created since {observation.time} UTC may cost money.")
            lines.append(f"Renew your credentials if they have expired. Then run: {command}")
            return lines

        lines = [f"Looked in {self._region}, and in {self._copy_region} for the copy of the backups."]
        if resources:
            lines += ["These are left, and STILL COST MONEY:", *resources, f"To delete them, run: {command}"]
        elif has_clean_up_failed:
            lines.append(f"No stack or instance is left there, but logs or parameters may be. Run: {command}")
        else:
            lines.append("No stack, instance or backup of this test is left there. Each region needs its own clean-up.")

        lines += [
            f"A run in {region} still has backups, and perhaps instances. Once it has ended, run: "
            f"{clean_up_command(region)}"
            for region in observation.other_regions
        ]
        return lines

    def _observe(self) -> None:
        resources = [*self._stacks_with_resources(), *self._instances()]

        regions_by_bucket = backup_buckets(self._s3, STACKS_BY_CLUSTER.values())
        resources += [f"the bucket {bucket}" for bucket, region in regions_by_bucket.items() if region == self._region]
        other_regions = sorted(set(regions_by_bucket.values()) - {self._region})

        is_copy_of_other_run = other_regions and not resources
        if not is_copy_of_other_run and self._has_copy():
            resources.append(f"the stack {COPY_STACK} in {self._copy_region}, with a bucket and a KMS key")
        self._observation = _Observation(utc_time(), resources, other_regions)

    def _stacks_with_resources(self) -> Iterator[str]:
        for stack in HOME_STACKS:
            if status := self._stacks.status_if_exists(stack):
                yield f"the stack {stack} ({status})"
                for resource in self._stacks.existing_resources(stack):
                    if kind := _COSTLY_TYPES.get(resource["ResourceType"]):
                        yield f"  with the {kind} {resource['PhysicalResourceId']}"

    def _instances(self) -> Iterator[str]:
        for instance in launched_instances(self._ec2, GROUPS):
            if instance["State"]["Name"] not in {"shutting-down", "terminated"}:
                yield f"the instance {instance['InstanceId']} ({instance['InstanceType']})"

    def _has_copy(self) -> bool:
        try:
            return self._copy_stacks.exists(COPY_STACK)
        except ClientError as error:
            if not REGION_DENIED.search(str(error)):
                raise
            return False
