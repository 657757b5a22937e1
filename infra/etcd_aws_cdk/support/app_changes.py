"""Refuses changes by the user's app, such as an aspect's, that would undo what the cluster promises.

The checks run at synthesis, when the app is complete. Their errors stop the deployment of only that stack.
"""

import json
import re
from collections.abc import Iterator, Mapping
from typing import Any, cast

from aws_cdk import Annotations, CfnDeletionPolicy, CfnResource, Stack
from aws_cdk import aws_s3 as s3
from constructs import Construct

from etcd_aws_cluster.api.snapshots import DAILY, FINAL, KEPT_DAYS, MANUAL

from ..settings.model import Settings, problem
from .synthesis import at_synthesis

_ARCHIVE_CLASSES = frozenset({"GLACIER", "DEEP_ARCHIVE"})
"""S3 returns an object of these storage classes only hours after a request to restore it."""
_RETAINED = frozenset({CfnDeletionPolicy.RETAIN, CfnDeletionPolicy.RETAIN_EXCEPT_ON_CREATE})
_EGRESS_TYPES = frozenset({"AWS::EC2::VPCEndpoint", "AWS::EC2::Route", "AWS::EC2::SubnetRouteTableAssociation"})
_REFERENCE = re.compile(r'"(?:Ref|Fn::GetAtt)": \[?"(\w+)"')


def check_lifecycle_rules(bucket: s3.Bucket, settings: Settings) -> None:
    """Refuse a lifecycle rule that takes away snapshots that the cluster needs. S3 applies the shortest expiration."""

    def check() -> None:
        resource = cast("s3.CfnBucket", bucket.node.default_child)
        # jsii cannot return the attribute lifecycle_configuration, which CDK computes late.
        properties = Stack.of(bucket).resolve(resource._cfn_properties)  # noqa: SLF001
        for rule in properties.get("lifecycleConfiguration", {}).get("rules", ()):
            for message in (*_retention_problems(rule, settings), *_final_snapshot_problems(rule)):
                Annotations.of(bucket).add_error(message)

    at_synthesis(bucket, check)


def _applies_to(rule: Mapping[str, Any], key: str) -> bool:
    return rule["status"] == "Enabled" and not rule.get("tagFilters") and key.startswith(str(rule.get("prefix", "")))


def _retention_problems(rule: Mapping[str, Any], settings: Settings) -> Iterator[str]:
    retention_days = settings.backup_retention_days or 0
    if retention_days <= KEPT_DAYS[DAILY]:  # the rule is then the user's only order, and the only way to keep less
        return

    expiration = rule.get("noncurrentVersionExpiration", {})
    days = expiration.get("noncurrentDays", rule.get("noncurrentVersionExpirationInDays"))
    keys = [key for key in (DAILY, MANUAL) if _applies_to(rule, key)]
    if keys and isinstance(days, int) and days < retention_days:
        expected = (
            f"at most {max(days, KEPT_DAYS[DAILY])}, because your app adds a lifecycle rule that deletes "
            f"{' and '.join(keys)} after {days} days. Or exempt the cluster from that rule"
        )
        yield problem("backup_retention_days", retention_days, expected)


def _final_snapshot_problems(rule: Mapping[str, Any]) -> Iterator[str]:
    expires = "expirationInDays" in rule or "expirationDate" in rule
    transitions = [*rule.get("transitions", ()), rule.get("transition", {})]
    archives = any(transition.get("storageClass") in _ARCHIVE_CLASSES for transition in transitions)
    if _applies_to(rule, FINAL) and (expires or archives):
        yield (
            "Your app adds a lifecycle rule that expires or archives the current versions of the cluster's snapshots. "
            f"A stopped cluster could then not start from its {FINAL}. Exempt the cluster from that rule."
        )


def check_removal_policies(cluster: Construct, group: Construct) -> None:
    """Refuse an app that retains the members, but not everything that they need, such as their CA."""

    def check() -> None:
        if not _is_retained(cast("CfnResource", group.node.default_child)):
            return

        resources = [child for child in cluster.node.find_all() if isinstance(child, CfnResource)]
        deleted_types = sorted({resource.cfn_resource_type for resource in resources if not _is_retained(resource)})
        if deleted_types:
            Annotations.of(cluster).add_error(
                "Your app retains the cluster's Auto Scaling group, but a deletion would leave the members without "
                f"resources that they need: {', '.join(deleted_types)}. Exempt the cluster from the removal policy, or "
                "retain all of it with RemovalPolicies.of(cluster).retain()."
            )

    at_synthesis(cluster, check)


def depend_on_egress(step: Construct) -> None:
    """Make a step wait for the app's VPC endpoints and routes, so that a deletion removes them after the cluster.

    One that waits for the step is left out, such as the endpoint of a construct that depends on the cluster.
    """

    def add_dependencies() -> None:
        waiting = cast("CfnResource | None", step.node.default_child)
        while waiting:  # the step, and then each nested stack around it
            _add_egress_dependencies(waiting)
            waiting = waiting.stack.nested_stack_resource

    at_synthesis(step, add_dependencies)


def _add_egress_dependencies(waiting: CfnResource) -> None:
    stack, path = waiting.stack, waiting.stack.node.path
    found = [each for each in stack.node.find_all() if isinstance(each, CfnResource) and each.stack.node.path == path]
    resources = dict(zip(stack.resolve([each.logical_id for each in found]), found, strict=True))
    verdicts = dict.fromkeys(_needs(waiting), False) | {stack.resolve(waiting.logical_id): True}

    def would_be_cycle(name: str) -> bool:
        if name in resources and name not in verdicts:
            verdicts[name] = False  # until it is known, in case the app has a cycle of its own
            needs = _needs(resources[name])
            verdicts[name] = any(map(verdicts.get, needs)) or any(map(would_be_cycle, needs))
        return verdicts.get(name, False)

    for name, resource in resources.items():
        if resource.cfn_resource_type in _EGRESS_TYPES and not would_be_cycle(name):
            waiting.add_resource_dependency(resource)


def _needs(resource: CfnResource) -> set[str]:
    """Return the logical ids to which a resource refers, or on which it depends directly."""
    ids = [other.logical_id for other in resource.obtain_dependencies() if isinstance(other, CfnResource)]
    ids, properties = resource.stack.resolve([ids, resource._cfn_properties])  # noqa: SLF001
    return {*ids, *_REFERENCE.findall(json.dumps(properties))}


def _is_retained(resource: CfnResource) -> bool:
    return resource.cfn_options.deletion_policy in _RETAINED
