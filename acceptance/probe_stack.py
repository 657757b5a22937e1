"""Deploys the probes' stack, and completes its group's hooks meanwhile."""

import json
from collections.abc import Mapping
from typing import Any

import boto3.session

from acceptance.limits import zones_offering
from acceptance.names import PROBE_NAME
from acceptance.probe_group import ProbeGroup
from acceptance.probe_template import (
    FIRST_INSTANCE_TYPE,
    SECOND_INSTANCE_TYPE,
    Resources,
    probe_template,
    with_member_settings,
)
from acceptance.stacks import StackReader
from acceptance.waiting import wait_until_resolved
from etcd_aws_cdk.settings.model import Settings

_TIMEOUT_S = 900


class ProbeStack:
    """A stack with a VPC and the given resources. All such stacks have one name, so only one can exist at a time.

    Args:
        settings: The cluster's settings, for the address range, the tags, the volumes' key and the functions.
    """

    def __init__(self, session: boto3.session.Session, settings: Settings) -> None:
        self.group = ProbeGroup(session)
        self._settings = settings
        self._zone: str | None = None
        self._ec2 = session.client("ec2")
        self._cloudformation = session.client("cloudformation")
        self._stacks = StackReader(self._cloudformation)

    def begin_creation(self, resources: Resources) -> None:
        """Start to create the stack. If a resource fails, CloudFormation still creates those that do not need it.

        https://docs.aws.amazon.com/AWSCloudFormation/latest/UserGuide/stack-failure-options.html
        """
        zones = zones_offering(self._ec2, FIRST_INSTANCE_TYPE, SECOND_INSTANCE_TYPE)
        self._zone = zones[0] if zones else None
        self._cloudformation.create_stack(**self._request(resources), DisableRollback=True)

    def wait_until_created(self) -> None:
        """Wait for the creation, and raise a RuntimeError with the reason if it fails."""
        status = self.wait_for_deployment()
        if status != "CREATE_COMPLETE":
            raise RuntimeError(self._stacks.creation_failure(PROBE_NAME) or status)

    def begin_update(self, resources: Resources) -> None:
        """Start an update, which is rolled back if it fails."""
        self._cloudformation.update_stack(**self._request(resources), DisableRollback=False)

    def update(self, resources: Resources) -> str:
        """Update the stack, and return its final status."""
        self.begin_update(resources)
        return self.wait_for_deployment()

    def wait_for_deployment(self) -> str:
        """Complete the group's hooks until the stack's creation or update has ended. Return the stack's status."""

        def unfinished_work() -> str | None:
            self.group.complete_hooks()
            return self._stacks.progress(PROBE_NAME)

        wait_until_resolved(unfinished_work, _TIMEOUT_S)
        return self._stacks.status(PROBE_NAME)

    def set_policy(self, policy: Mapping[str, object]) -> None:
        """Replace the stack policy."""
        self._cloudformation.set_stack_policy(StackName=PROBE_NAME, StackPolicyBody=json.dumps(policy))

    def resource_statuses(self) -> Mapping[str, str]:
        """Return the status of each existing resource, by logical id."""
        resources = self._stacks.existing_resources(PROBE_NAME)
        return {resource["LogicalResourceId"]: resource["ResourceStatus"] for resource in resources}

    def _request(self, resources: Resources) -> dict[str, Any]:
        parameters = {
            "Cidr": self._settings.vpc_cidr,
            "Runtime": self._settings.function_runtime,
            "Cpu": self._settings.function_architecture,
        }
        # CloudFormation refuses a stack's tag without a value.
        tags = [{"Key": key, "Value": value} for key, value in self._settings.tag_values.items() if value]
        return {
            "StackName": PROBE_NAME,
            "Tags": tags,
            "TemplateBody": probe_template(with_member_settings(resources, self._settings), self._zone),
            "Capabilities": ["CAPABILITY_IAM"],
            "Parameters": [{"ParameterKey": key, "ParameterValue": value} for key, value in parameters.items()],
        }
