"""The function that observes a cluster for ``etcd-aws status`` and ``etcd-aws plan``, and can change nothing."""

from aws_cdk import Duration, Stack
from aws_cdk import aws_iam as iam
from aws_cdk import aws_s3 as s3
from constructs import Construct

from etcd_aws_cluster.api.handlers import Handler
from etcd_aws_cluster.api.names import status_name

from ..settings.model import Settings
from ..support.functions import Functions, allow_parameters, allow_wildcard
from .image import allow_reading_images


class StatusFunction(Construct):
    """The status function. An operator who may invoke it needs no other permission.

    Args:
        backups: The bucket with the snapshots; None if none are taken.
        controller_log: The name of the controller's log group.
    """

    def __init__(
        self,
        scope: Construct,
        construct_id: str,
        *,
        settings: Settings,
        backups: s3.IBucket | None,
        controller_log: str,
        functions: Functions,
    ) -> None:
        super().__init__(scope, construct_id)
        name = settings.cluster_name
        self.function = functions.add_etcd_client(
            self,
            Handler.STATUS,
            description=f"Shows the status of the etcd cluster {name}",
            function_name=status_name(name),
            environment={
                "BACKUP_BUCKET": backups.bucket_name if backups else "",
                "CONTROLLER_LOG": controller_log,
                "ENDPOINT": settings.endpoint,
                "SIZE": "" if settings.attach else str(settings.size),  # the stack does not size an attached group
                "STACK": Stack.of(self).stack_name,
            },
            timeout=Duration.minutes(1),
        )

        describe = [
            "autoscaling:DescribeAutoScalingGroups",
            "autoscaling:DescribeInstanceRefreshes",
            "autoscaling:DescribeLifecycleHooks",
            "autoscaling:DescribeScalingActivities",
            "autoscaling:DescribeWarmPool",
            "cloudwatch:DescribeAlarms",
            "ec2:DescribeInstances",
            "ec2:DescribeInstanceStatus",
            "ec2:DescribeInstanceTypes",
        ]
        allow_wildcard(self.function, describe, "*", "AWS has no resource-level permissions for describe calls.")
        allow_parameters(self.function, ["ssm:GetParameters"], name)
        allow_reading_images(self.function, settings)
        if backups:
            listing = iam.PolicyStatement(actions=["s3:ListBucketVersions"], resources=[backups.bucket_arn])
            self.function.add_to_role_policy(listing)
