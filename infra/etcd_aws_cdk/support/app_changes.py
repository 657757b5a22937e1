"""Refuses changes by the user's app, such as an aspect's, that would undo what the cluster promises.

The checks run at synthesis, when the app is complete. Their errors stop the deployment of only that stack.
"""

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


def _is_retained(resource: CfnResource) -> bool:
    return resource.cfn_options.deletion_policy in _RETAINED
