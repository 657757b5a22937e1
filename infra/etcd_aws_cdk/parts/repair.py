"""The function with which ``etcd-aws`` frees space in a cluster, and restores its keys."""

from aws_cdk import Duration
from constructs import Construct

from etcd_aws_cluster.api.handlers import Handler
from etcd_aws_cluster.api.names import repair_name

from ..settings.model import Settings
from ..support.functions import Functions, allow_parameters, allow_wildcard
from .backup import disk_for_snapshots


class RepairFunction(Construct):
    """The repair function. Anyone who may invoke it can see the names of all keys, and change their values."""

    def __init__(self, scope: Construct, construct_id: str, *, settings: Settings, functions: Functions) -> None:
        super().__init__(scope, construct_id)
        name = settings.cluster_name
        self.function = functions.add_etcd_client(
            self,
            Handler.REPAIR,
            description=f"Frees space in the etcd cluster {name}, and restores its keys",
            function_name=repair_name(name),
            timeout=Duration.minutes(15),
            ephemeral_storage_size=disk_for_snapshots(settings),
        )

        # The function reads the controller's record and its history. It writes no parameter.
        allow_parameters(self.function, ["ssm:GetParameters", "ssm:GetParameterHistory"], name)
        # Before a defragmentation, the function looks up the host's memory.
        describe = [
            "autoscaling:DescribeAutoScalingGroups",
            "autoscaling:DescribeWarmPool",
            "ec2:DescribeInstances",
            "ec2:DescribeInstanceTypes",
        ]
        allow_wildcard(self.function, describe, "*", "AWS has no resource-level permissions for describe calls.")
