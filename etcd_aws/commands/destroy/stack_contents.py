"""Finds the clusters in a user's own stack. Each cluster has a status function, even if its group is attached."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

lazy import yaml

from etcd_aws_cluster.api.names import GROUP_LOGICAL_ID, status_name

if TYPE_CHECKING:
    from mypy_boto3_cloudformation.type_defs import StackResourceSummaryTypeDef

_FUNCTION = "AWS::Lambda::Function"
_STATUS_LOGICAL_ID = "StatusFunction"
_STATUS_PREFIX = status_name(cluster_name="")


def name_of_stack(arn: str) -> str:
    """Return the name in a stack's ARN, which ends with ``stack/NAME/ID``."""
    return arn.split("/")[1]


class StackContents(NamedTuple):
    """What a stack contains, without the contents of its nested stacks.

    Attributes:
        template: As boto3 returns it: parsed if it is JSON, and as text if it is YAML.
        resources: The summaries of the resources that exist.
    """

    template: Mapping[str, Any] | str
    resources: Sequence[StackResourceSummaryTypeDef]

    def has_cluster(self, cluster: str) -> bool:
        """Whether the stack creates the cluster's status function. Other stacks may name it, as in a policy."""
        function_name = status_name(cluster)
        # After a failed creation or deletion, the function may be only in the template.
        return function_name in self._physical_ids(_FUNCTION) or self._declares_function(function_name)

    def nested_stacks(self) -> list[str]:
        """Return the names of the nested stacks."""
        return [name_of_stack(arn) for arn in self._physical_ids("AWS::CloudFormation::Stack")]

    def describe_other_clusters(self, cluster: str) -> Iterator[str]:
        """Yield a warning for each other cluster that is deleted with the stack."""
        clusters_with_groups = set(self._physical_ids("AWS::AutoScaling::AutoScalingGroup", GROUP_LOGICAL_ID))
        for name in sorted(clusters_with_groups - {cluster}):
            yield f"Warning: this also deletes the cluster {name} with its instances."

        for name in sorted(self._clusters_with_functions() - clusters_with_groups - {cluster}):
            yield f"Warning: this also deletes the controller of the cluster {name}, and stops its backups."

        if nested_stacks := self.nested_stacks():
            yield f"Warning: this also deletes these nested stacks, and any cluster in them: {', '.join(nested_stacks)}"

    def _declares_function(self, function_name: str) -> bool:
        return any(
            resource.get("Type") == _FUNCTION and resource.get("Properties", {}).get("FunctionName") == function_name
            for resource in self._declared_resources().values()
            if isinstance(resource, Mapping)  # Fn::ForEach is a list
        )

    def _declared_resources(self) -> Mapping[str, Any]:
        template: Any = self.template
        if isinstance(template, str):
            template = yaml.load(template, yaml.BaseLoader)  # noqa: S506 - it builds only strings, and ignores !Ref
        resources: Mapping[str, Any] = template.get("Resources", {})
        return resources

    def _clusters_with_functions(self) -> set[str]:
        # A function's name cannot hold a cluster's name that is long or has dots, but its description does.
        described_clusters = re.findall(r"etcd\s+cluster\s+([\w.-]+)", str(self.template))
        clusters_by_function = {status_name(cluster): cluster for cluster in described_clusters}
        return {
            clusters_by_function.get(function_name, function_name.removeprefix(_STATUS_PREFIX))
            for function_name in self._physical_ids(_FUNCTION, _STATUS_LOGICAL_ID)
            if function_name.startswith(_STATUS_PREFIX)
        }

    def _physical_ids(self, resource_type: str, logical_id_part: str = "") -> list[str]:
        return [
            resource["PhysicalResourceId"]
            for resource in self.resources
            if resource["ResourceType"] == resource_type and logical_id_part in resource["LogicalResourceId"]
        ]
