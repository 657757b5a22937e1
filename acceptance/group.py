"""Reads a cluster's Auto Scaling group and its instances."""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

import boto3.session

from etcd_aws_cluster.aws.autoscaling import AutoScalingInstanceGroup


class GroupReader:
    """Reads the group that is named after a cluster. A group that does not exist has no instances."""

    def __init__(self, session: boto3.session.Session, cluster: str) -> None:
        self._autoscaling = session.client("autoscaling")
        self._ec2 = session.client("ec2")
        self._name = cluster

    def describe(self) -> Any:  # noqa: ANN401 - boto3's response
        """Return the group as DescribeAutoScalingGroups reports it."""
        groups = self._autoscaling.describe_auto_scaling_groups(AutoScalingGroupNames=[self._name])["AutoScalingGroups"]
        return groups[0] if groups else {"Instances": []}

    def lifecycle_states(self) -> Mapping[str, str]:
        """Return the lifecycle states, by instance id."""
        return {instance["InstanceId"]: instance["LifecycleState"] for instance in self.describe()["Instances"]}

    def instance_ids(self, state_prefix: str = "") -> list[str]:
        """Return all instances, or only those whose lifecycle state begins with the prefix."""
        return [instance_id for instance_id, state in self.lifecycle_states().items() if state.startswith(state_prefix)]

    def state_summary(self) -> str:
        """Count the instances in each lifecycle state, as in ``2 InService, 1 Pending:Wait``."""
        counts = Counter(self.lifecycle_states().values())
        return ", ".join(f"{count} {state}" for state, count in sorted(counts.items())) or "no instances"

    def hooks(self) -> Mapping[str, Any]:
        """Return the lifecycle hooks, by name."""
        hooks = self._autoscaling.describe_lifecycle_hooks(AutoScalingGroupName=self._name)["LifecycleHooks"]
        return {hook["LifecycleHookName"]: hook for hook in hooks}

    def refreshes(self) -> Any:  # noqa: ANN401 - boto3's response
        """Return the instance refreshes, newest first."""
        return self._autoscaling.describe_instance_refreshes(AutoScalingGroupName=self._name)["InstanceRefreshes"]

    def network(self) -> Mapping[str, str]:
        """Return the group's ``VpcId``, and the ``SubnetId`` of one of its private subnets."""
        subnet_id = self.describe()["VPCZoneIdentifier"].split(",")[0]
        (subnet,) = self._ec2.describe_subnets(SubnetIds=[subnet_id])["Subnets"]
        return {"VpcId": subnet["VpcId"], "SubnetId": subnet_id}

    def image_id(self) -> str:
        """Return the image that one of the instances runs."""
        return str(self._any_instance()["ImageId"])

    def member_address(self) -> str:
        """Return the IP address of one of the instances, for a cluster without a DNS name."""
        return str(self._any_instance()["PrivateIpAddress"])

    def has_instances_by_tag(self) -> bool:
        """Whether the controller would find the instances through EC2 while Auto Scaling is unavailable."""
        group = AutoScalingInstanceGroup(autoscaling=self._autoscaling, ec2=self._ec2, name=self._name, hook_names={})
        return group.has_running_instances()

    def _any_instance(self) -> Any:  # noqa: ANN401 - boto3's response
        response = self._ec2.describe_instances(InstanceIds=self.instance_ids()[:1])
        return response["Reservations"][0]["Instances"][0]


def launched_instances(ec2: Any, groups: Sequence[str]) -> list[Mapping[str, Any]]:  # noqa: ANN401 - boto3's client
    """Return the instances of these groups, oldest first. EC2 also lists those that were terminated recently."""
    group_filter = {"Name": "tag:aws:autoscaling:groupName", "Values": list(groups)}
    reservations = ec2.describe_instances(Filters=[group_filter])["Reservations"]
    instances = [instance for reservation in reservations for instance in reservation["Instances"]]
    return sorted(instances, key=lambda instance: instance["LaunchTime"])
