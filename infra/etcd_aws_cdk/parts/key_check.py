"""Checks the customer's KMS key when the stack is created, and whenever the settings or the release change."""

import hashlib

from aws_cdk import Aws, CustomResource, Duration, Stack
from aws_cdk import aws_iam as iam
from constructs import Construct

from etcd_aws_cluster.api.handlers import Handler
from etcd_aws_cluster.api.version import VERSION

from ..settings.model import Settings
from ..support.functions import Functions


class KeyCheck(Construct):
    """The function that checks the key. It runs outside the VPC, which may have no endpoint for KMS."""

    def __init__(self, scope: Construct, construct_id: str, *, settings: Settings, functions: Functions) -> None:
        super().__init__(scope, construct_id)
        self.function = functions.add(
            self,
            Handler.KEY_CHECK,
            description=f"Checks the KMS key of the etcd cluster {settings.cluster_name}",
            timeout=Duration.minutes(2),
        )

        stack = Stack.of(self)
        key_actions = ["kms:DescribeKey", "kms:GetKeyPolicy", "kms:ListGrants"]
        self.function.add_to_role_policy(iam.PolicyStatement(actions=key_actions, resources=[settings.kms_key]))
        self.function.add_to_role_policy(
            iam.PolicyStatement(actions=["cloudformation:DescribeStacks"], resources=[stack.stack_id])
        )

        # A new release or a changed setting changes this hash, so that CloudFormation runs the check again.
        setting_values = [str(value) for _name, value in settings]
        release_and_settings = stack.resolve([VERSION, *setting_values])
        settings_hash = hashlib.sha256(str(release_and_settings).encode()).hexdigest()
        CustomResource(
            self,
            "Resource",
            service_token=self.function.function_arn,
            service_timeout=Duration.minutes(15),
            resource_type="Custom::EtcdKeyCheck",
            properties={
                "Key": settings.kms_key,
                "Account": Aws.ACCOUNT_ID,
                "Uses": _key_uses(settings),
                "Settings": settings_hash,
            },
        )


def _key_uses(settings: Settings) -> list[str]:
    """Return what the cluster encrypts with ``kms_key``."""
    creates_backup_bucket = settings.has_backups and not settings.backup_bucket
    creates_secrets = settings.has_signer or settings.manages_users

    uses = []
    if creates_backup_bucket:
        uses.append("snapshots")
    if creates_secrets:
        uses.append("secrets")
    if not settings.volume_kms_key:  # the volumes have no key of their own
        uses.append("volumes")
    if settings.alarm_email:  # the emails go through an encrypted SNS topic
        uses.append("alarms")
    return uses
