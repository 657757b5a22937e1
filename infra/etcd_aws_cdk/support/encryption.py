"""Encryption with the customer's KMS key. Without ``kms_key`` these functions change nothing (docs/security.md)."""

from aws_cdk import Aws, CfnResource
from aws_cdk import aws_iam as iam
from aws_cdk import aws_kms as kms
from constructs import Construct

from ..settings.model import KEY_PREFIX, Settings, SettingsError

_LOG_ACTIONS = [
    "kms:Decrypt",
    "kms:DescribeKey",
    "kms:Encrypt",
    "kms:GenerateDataKey",
    "kms:GenerateDataKeyWithoutPlaintext",
    "kms:ReEncryptFrom",
    "kms:ReEncryptTo",
]


def import_key(scope: Construct, construct_id: str, settings: Settings, setting_name: str) -> kms.IKey | None:
    """Return the KMS key that a setting names, or None if the setting is empty.

    Raises:
        SettingsError: CDK refuses the ARN. An ARN that contains a token has not been validated before.
    """
    arn = getattr(settings, setting_name)
    if not arn:
        return None
    try:
        return kms.Key.from_key_arn(scope, construct_id, arn)
    except RuntimeError:
        raise SettingsError(
            f"{KEY_PREFIX}{setting_name}: got an ARN without a key's id, expected a KMS key. If this is an alias, pass "
            "its target key"
        ) from None


def encrypt(construct: Construct, settings: Settings, key_property: str = "kms_key_id") -> None:
    """Encrypt a secret, a log group or a topic with ``etcd:kms_key``, if that setting is not empty.

    This sets the CloudFormation property directly. If the key were passed to the construct, CDK would try to add roles
    to the key's policy, which the stack does not own. Adding the key to a deployed resource updates it in place.
    """
    resource = construct.node.default_child
    if settings.kms_key and isinstance(resource, CfnResource):
        setattr(resource, key_property, settings.kms_key)


def key_statement(settings: Settings, *, writes: bool = False) -> iam.PolicyStatement:
    """Return the statement that allows using ``etcd:kms_key``, but only through S3 and Secrets Manager.

    It allows decrypting. With ``writes``, it also allows encrypting new objects and secrets.
    """
    actions = ["kms:Decrypt"]
    if writes:
        actions.append("kms:GenerateDataKey")

    # The wildcard also matches amazonaws.com.cn, the domain of the regions in China.
    services = [f"{service}.{Aws.REGION}.amazonaws.com*" for service in ("s3", "secretsmanager")]
    return iam.PolicyStatement(
        actions=actions, resources=[settings.kms_key], conditions={"StringLike": {"kms:ViaService": services}}
    )


def allow_key(role: iam.IRole, settings: Settings, *, writes: bool = False) -> None:
    """Let a role decrypt S3 objects and secrets with ``etcd:kms_key``, if set. With ``writes``, it may encrypt too."""
    if settings.kms_key:
        role.add_to_principal_policy(key_statement(settings, writes=writes))


def allow_key_for_logs(role: iam.IRole, settings: Settings) -> None:
    """Let a role use ``etcd:kms_key``, if that is set, for the logs that it may write or read.

    https://docs.aws.amazon.com/AmazonCloudWatch/latest/logs/encrypt-log-data-kms.html#cmk-permissions-readwrite
    """
    if settings.kms_key:
        # The wildcard also matches amazonaws.com.cn, the domain of the regions in China.
        through_logs = {"StringLike": {"kms:ViaService": f"logs.{Aws.REGION}.amazonaws.com*"}}
        statement = iam.PolicyStatement(actions=_LOG_ACTIONS, resources=[settings.kms_key], conditions=through_logs)
        role.add_to_principal_policy(statement)
