"""Makes the VPC endpoints and routes of a user's app outlive the cluster.

Without them, the functions can neither store the final snapshot nor respond to CloudFormation, so a deletion hangs.
"""

import json
import re
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, cast

import jsii
from aws_cdk import CfnResource, ISynthesisSession, NestedStack, NestedStackSynthesizer, Stack, cx_api
from constructs import Construct

from .synthesis import at_synthesis

_ENDPOINT = "AWS::EC2::VPCEndpoint"
_EGRESS_TYPES = frozenset({_ENDPOINT, "AWS::EC2::Route", "AWS::EC2::SubnetRouteTableAssociation"})
_VARIABLE = re.compile(r"\$\{(\w+)[.}]")

_Resources = Mapping[str, Mapping[str, Any]]
"""The resources of a template, by logical id."""


def depend_on_egress(*parts: Construct) -> None:
    """Make a cluster's parts wait for the app's egress, so that CloudFormation deletes it after them.

    A part does not wait for a resource that waits for it, such as an endpoint whose policy names a client's secret.

    Args:
        parts: The part that is created first, and then later ones for the resources that it cannot wait for.
    """

    def add_dependencies() -> None:
        waiting = [cast("CfnResource", part.node.default_child) for part in parts]
        while waiting:  # the parts, and then each nested stack around them
            stack = waiting[0].stack
            _order_within(stack, waiting)
            waiting = [stack.nested_stack_resource] if stack.nested_stack_resource else []

    at_synthesis(parts[0], add_dependencies)


def _order_within(stack: Stack, waiting: list[CfnResource]) -> None:
    """Add each dependency on the stack's egress that is missing, and that makes no cycle."""
    own_resources = [resource for resource in _resources_below(stack) if resource.stack.node.path == stack.node.path]
    logical_ids = stack.resolve([resource.logical_id for resource in own_resources])
    constructs: dict[str, CfnResource] = dict(zip(logical_ids, own_resources, strict=True))

    resources = _render(stack)
    needs = {name: _direct_needs(resource) for name, resource in resources.items()}
    egress = {*_egress(resources), *_nested_egress(stack)}
    # CloudFormation may not create a resource with a condition.
    candidates = sorted(name for name in egress & constructs.keys() if "Condition" not in resources.get(name, {}))

    for part in waiting:
        part_id = stack.resolve(part.logical_id)
        for name in candidates:
            is_ordered = name in _all_needs(part_id, needs) or part_id in _all_needs(name, needs)
            if not is_ordered:
                part.add_resource_dependency(constructs[name])
                needs[part_id].add(name)


def _egress(resources: _Resources) -> Iterator[str]:
    """Yield the endpoints and routes, and the separate rules of the endpoints' security groups."""
    endpoints = (resource for resource in resources.values() if resource["Type"] == _ENDPOINT)
    security_groups = set(_references([endpoint["Properties"].get("SecurityGroupIds") for endpoint in endpoints]))

    for name, resource in resources.items():
        is_rule = resource["Type"] == "AWS::EC2::SecurityGroupIngress"
        opens_endpoint = is_rule and not security_groups.isdisjoint(_references(resource["Properties"].get("GroupId")))
        if opens_endpoint or resource["Type"] in _EGRESS_TYPES:
            yield name


def _nested_egress(stack: Stack) -> Iterator[str]:
    """Yield the nested stacks with endpoints or routes. One with a cluster would delay the deployment for minutes."""
    for nested in stack.node.find_all():
        if (
            not isinstance(nested, NestedStack)
            or cast("Stack", nested.nested_stack_parent).node.path != stack.node.path
        ):
            continue
        types = {resource.cfn_resource_type for resource in _resources_below(nested)}
        if types & _EGRESS_TYPES and "AWS::AutoScaling::AutoScalingGroup" not in types:
            yield stack.resolve(cast("CfnResource", nested.nested_stack_resource).logical_id)


def _resources_below(stack: Stack) -> list[CfnResource]:
    return [child for child in stack.node.find_all() if isinstance(child, CfnResource)]


def _all_needs(name: str, needs: Mapping[str, set[str]]) -> set[str]:
    """Return a resource itself, and all that CloudFormation creates before it."""
    reached = {name}
    unvisited = [name]
    while unvisited:
        further = needs.get(unvisited.pop(), set()) - reached
        reached |= further
        unvisited += further
    return reached


def _direct_needs(resource: Mapping[str, Any]) -> set[str]:
    depends_on = resource.get("DependsOn", [])
    names = [depends_on] if isinstance(depends_on, str) else depends_on
    return {*names, *_references(resource)}


def _references(value: object) -> Iterator[str]:
    """Yield the logical ids that a part of a template refers to."""
    match value:
        case {"Ref": str(name)} | {"Fn::GetAtt": str(name)} | {"Fn::GetAtt": [str(name), *_]}:
            yield name.partition(".")[0]
        case {"Fn::Sub": str(text)} | {"Fn::Sub": [str(text), *_]}:
            yield from _VARIABLE.findall(text)

    if isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _references(item)


def _render(stack: Stack) -> _Resources:
    """Return the resources of a stack's template. Only the template shows an app's overrides of properties."""
    with tempfile.TemporaryDirectory() as folder:
        synthesizer = NestedStackSynthesizer(stack.synthesizer)  # it writes a template, and registers nothing
        synthesizer.bind(stack)
        synthesizer.synthesize(cast("ISynthesisSession", _Session(folder)))
        template = json.loads(Path(folder, stack.template_file).read_text("utf-8"))
    return cast("_Resources", template["Resources"])


@jsii.implements(ISynthesisSession)
class _Session:
    """A synthesis into a folder that is not the app's."""

    def __init__(self, folder: str) -> None:
        self._folder = folder
        self._assembly = cx_api.CloudAssemblyBuilder(folder)

    @property
    def outdir(self) -> str:
        return self._folder

    @property
    def assembly(self) -> cx_api.CloudAssemblyBuilder:
        return self._assembly

    @property
    def validate_on_synth(self) -> bool:
        return False
