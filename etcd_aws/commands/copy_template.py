"""Writes the template of the bucket that receives a copy of a cluster's backups (docs/backups.md)."""

import json
import re
from argparse import Namespace
from collections.abc import Sequence
from typing import Any

from boto3.session import Session

from etcd_aws_cluster.api.names import role_path
from etcd_aws_cluster.api.snapshots import KEPT_DAYS

from ..console import say_verbatim
from ..errors import CommandError
from ..subcommand import CLUSTER, command, option, switch

_MAX_LOCK_DAYS = 3650
_RETAINED = {"DeletionPolicy": "RetainExceptOnCreate", "UpdateReplacePolicy": "Retain"}
_BUCKET = {"Fn::GetAtt": ["Bucket", "Arn"]}
_OBJECTS = {"Fn::Sub": "${Bucket.Arn}/*"}
_COPY_ACCOUNT = "${AWS::AccountId}"
_PUBLIC_ACCESS = ("BlockPublicAcls", "BlockPublicPolicy", "IgnorePublicAcls", "RestrictPublicBuckets")


@command(
    "copy-template",
    "print a CloudFormation template for replicating the backups to another region or account",
    CLUSTER,
    option("--reader", required=True, metavar="ROLE", help="the IAM role in the copy's account that may read the copy"),
    option("--account", metavar="ID", help="the cluster's AWS account (default: your current account)"),
    switch("--kms", "create a KMS key for the copy; needed for a cluster with etcd:kms_key"),
    option(
        "--lock-days", type=int, default=0, metavar="DAYS", help="how long Object Lock protects copies from deletion"
    ),
    examples=["orders --reader recovery", "orders --reader recovery --kms --lock-days 35"],
)
def copy_template(session: Session, options: Namespace) -> None:
    account = options.account or session.client("sts").get_caller_identity()["Account"]
    account = account.strip().replace("-", "")
    reader = options.reader.strip().rpartition("/")[2]  # the role's name, even if an ARN was passed

    for name, value, pattern, expected in (
        ("the cluster's name", options.cluster, r"[\w.-]{1,100}", "letters, digits and . _ -"),
        ("--account", account, r"\d{12}", "12 digits"),
        ("--reader", reader, r"[\w+=,.@-]{1,64}", "the name or ARN of an IAM role"),
    ):
        if not re.fullmatch(pattern, value, re.ASCII):
            raise CommandError(f"{name}: got {value!r}, expected {expected}")
    if not 0 <= options.lock_days <= _MAX_LOCK_DAYS:
        raise CommandError(f"--lock-days: got {options.lock_days}, expected 0 to {_MAX_LOCK_DAYS}")

    template = make_template(options.cluster, account, reader, has_key=options.kms, lock_days=options.lock_days)
    say_verbatim(json.dumps(template, indent=1))


def make_template(cluster: str, account: str, reader: str, *, has_key: bool, lock_days: int) -> dict[str, Any]:
    """Return the template of a bucket that only S3's replication may write to, and only the role ``reader`` may read.

    Nobody may delete its objects. The policies name the roles in conditions, so the roles need not exist yet.

    Args:
        account: The cluster's account. The template is deployed in ``_COPY_ACCOUNT``, which may be another one.
    """
    # S3 replicates with a role in the cluster's account. The reader's role may have any IAM path, or none.
    copiers = [_iam_arn(account, f"role{role_path('copy', cluster)}*")]
    readers = [_iam_arn(_COPY_ACCOUNT, f"role/{path}{reader}") for path in ("", "*/")]

    statements = [
        _allow(account, copiers, ["s3:ReplicateObject", "s3:ReplicateTags"], _OBJECTS),
        _allow(_COPY_ACCOUNT, readers, ["s3:GetObject", "s3:GetObjectVersion"], _OBJECTS),
        _allow(_COPY_ACCOUNT, readers, ["s3:ListBucket", "s3:ListBucketVersions"], _BUCKET),
        _deny(["s3:GetObject*"], {"ArnNotLike": {"aws:PrincipalArn": readers}}),
        _deny(
            ["s3:PutObject*", "s3:Replicate*", "s3:AbortMultipartUpload"], {"ArnNotLike": {"aws:PrincipalArn": copiers}}
        ),
        _deny(["s3:DeleteObject*", "s3:UpdateObject*"]),
        _deny(["s3:*"], {"Bool": {"aws:SecureTransport": "false"}}) | {"Resource": [_BUCKET, _OBJECTS]},
    ]
    policy = {"Bucket": {"Ref": "Bucket"}, "PolicyDocument": _policy_document(statements)}
    bucket = _bucket_properties(has_key=has_key, lock_days=lock_days)
    resources = {
        "Bucket": {"Type": "AWS::S3::Bucket", "Properties": bucket, **_RETAINED},
        "Policy": {"Type": "AWS::S3::BucketPolicy", "Properties": policy, **_RETAINED},
    }
    outputs = {"BackupCopy": {"Description": "For etcd:backup_copy", "Value": {"Ref": "Bucket"}}}

    if has_key:
        key_statements = [
            {"Effect": "Allow", "Principal": _account_principal(_COPY_ACCOUNT), "Action": "kms:*", "Resource": "*"},
            _allow(account, copiers, ["kms:Encrypt", "kms:GenerateDataKey", "kms:Decrypt"], "*"),
            _allow(_COPY_ACCOUNT, readers, ["kms:Decrypt"], "*"),
        ]
        key = {"EnableKeyRotation": True, "KeyPolicy": _policy_document(key_statements)}
        resources["Key"] = {"Type": "AWS::KMS::Key", "Properties": key, **_RETAINED}
        outputs["BackupCopyKmsKey"] = {
            "Description": "For etcd:backup_copy_kms_key",
            "Value": {"Fn::Sub": "${Key.Arn}"},
        }

    return {"Description": f"Copy of the backups of etcd cluster {cluster}", "Resources": resources, "Outputs": outputs}


def _bucket_properties(*, has_key: bool, lock_days: int) -> dict[str, Any]:
    encryption: dict[str, Any] = {"SSEAlgorithm": "AES256"}
    if has_key:
        encryption = {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": {"Fn::GetAtt": ["Key", "Arn"]}}

    # Each kind of snapshot is one S3 object, such as daily.db, and its earlier snapshots are the noncurrent versions.
    lifecycle_rules = [
        {"Status": "Enabled", "Prefix": kind, "NoncurrentVersionExpiration": {"NoncurrentDays": max(days, lock_days)}}
        for kind, days in KEPT_DAYS.items()
    ]
    properties: dict[str, Any] = {
        "VersioningConfiguration": {"Status": "Enabled"},
        "OwnershipControls": {"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]},
        "PublicAccessBlockConfiguration": dict.fromkeys(_PUBLIC_ACCESS, True),
        "BucketEncryption": {"ServerSideEncryptionConfiguration": [{"ServerSideEncryptionByDefault": encryption}]},
        "LifecycleConfiguration": {"Rules": lifecycle_rules},
    }

    if lock_days:
        properties["ObjectLockEnabled"] = True
        properties["ObjectLockConfiguration"] = {
            "ObjectLockEnabled": "Enabled",
            "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": lock_days}},
        }
    return properties


def _iam_arn(account: str, resource: str) -> dict[str, str]:
    return {"Fn::Sub": f"arn:${{AWS::Partition}}:iam::{account}:{resource}"}


def _account_principal(account: str) -> dict[str, object]:
    return {"AWS": _iam_arn(account, "root")}


def _allow(account: str, roles: Sequence[object], actions: Sequence[str], resource: object) -> dict[str, object]:
    """Return a statement that allows actions to some roles of an account. Their own policies must allow them too."""
    condition = {"ArnLike": {"aws:PrincipalArn": roles}}
    return {
        "Effect": "Allow",
        "Principal": _account_principal(account),
        "Action": actions,
        "Resource": resource,
        "Condition": condition,
    }


def _deny(actions: Sequence[str], condition: object = None) -> dict[str, object]:
    statement: dict[str, object] = {"Effect": "Deny", "Principal": "*", "Action": actions, "Resource": _OBJECTS}
    if condition:
        statement["Condition"] = condition
    return statement


def _policy_document(statements: Sequence[object]) -> dict[str, object]:
    return {"Version": "2012-10-17", "Statement": statements}
