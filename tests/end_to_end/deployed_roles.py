"""Reads the IAM roles of a deployed stack: their ARNs, their permissions, and the calls that they have made."""

import json
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from lab import Lab
from tests.support.grants import Grant, grants_of


def _physical_ids(resources: list[dict[str, Any]], resource_type: str) -> dict[str, str]:
    """Return the physical ID of each resource of a type, by its logical ID."""
    return {
        resource["LogicalResourceId"]: resource["PhysicalResourceId"]
        for resource in resources
        if resource["ResourceType"] == resource_type
    }


class DeployedRoles:
    """The roles that the stack has now, by logical id."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._iam = lab.client("iam")

        paginator = lab.client("cloudformation").get_paginator("list_stack_resources")
        pages = paginator.paginate(StackName=f"etcd-aws-cluster-{lab.state.cluster}")
        resources = [resource for page in pages for resource in page["StackResourceSummaries"]]
        self._role_names = _physical_ids(resources, "AWS::IAM::Role")
        self._function_names = _physical_ids(resources, "AWS::Lambda::Function")

    def grants(self, *parts: str) -> list[Grant]:
        """Return the permissions of the roles of these parts of the stack. Without parts, include all roles."""
        return [
            grant
            for logical_id, name in self._role_names.items()
            if not parts or logical_id.startswith(parts)
            for grant in self._grants_of(logical_id, name)
        ]

    def calls(self) -> list[dict[str, Any]]:
        """Return the calls that the roles have made since the lab was started, including denied calls."""
        logical_ids = {name: logical_id for logical_id, name in self._role_names.items()}
        return [
            {**call, "role": logical_ids[call["role"]]}
            for call in self._lab.control.permissions()
            if call["role"] in logical_ids
        ]

    def of(self, part: str) -> str:
        """Return the ARN of the only role of a part of the stack, such as ``Controller`` or ``Members``."""
        (name,) = (name for logical_id, name in self._role_names.items() if logical_id.startswith(part))
        return str(self._iam.get_role(RoleName=name)["Role"]["Arn"])

    def _grants_of(self, logical_id: str, name: str) -> Iterator[Grant]:
        for policy_name in self._iam.list_role_policies(RoleName=name)["PolicyNames"]:
            policy = self._iam.get_role_policy(RoleName=name, PolicyName=policy_name)
            yield from grants_of(logical_id, policy["PolicyDocument"])

        arn = self._iam.get_role(RoleName=name)["Role"]["Arn"]
        statements = [statement for statement in self._function_statements() if statement["Principal"] == {"AWS": arn}]
        yield from grants_of(logical_id, {"Statement": statements})

    def _function_statements(self) -> Iterator[dict[str, Any]]:
        """Yield the statements of all functions' resource policies."""
        client = self._lab.client("lambda")
        for function in self._function_names.values():
            with suppress(client.exceptions.ResourceNotFoundException):  # the function has no policy
                yield from json.loads(client.get_policy(FunctionName=function)["Policy"])["Statement"]
