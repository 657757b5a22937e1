"""The replication of snapshots to another bucket.

Also tests etcd_aws/commands/copy_template.py.
"""

import pytest

from etcd_aws.commands.copy_template import make_template
from tests.infra.permissions import ACCOUNT, REGION, IamCall
from tests.infra.protected import COPY_KEY, KEY, with_admins
from tests.support.templates import lint, needed_by, of_type, only, without_archives


def test_the_replication_outlives_the_function_that_takes_a_deletions_snapshots(protected_template):
    functions = of_type(protected_template, "AWS::Lambda::Function")
    (backup_function,) = (name for name in functions if name.startswith("Backups"))
    policies = {
        name for name in of_type(protected_template, "AWS::IAM::Policy") if name.startswith("BackupsBucketCopy")
    }

    assert policies
    assert policies <= needed_by(protected_template, backup_function)


def test_encrypted_snapshots_are_replicated_and_nobody_can_delete_a_snapshot(protected_template, protected_stack):
    buckets = of_type(without_archives(protected_template), "AWS::S3::Bucket")
    (name,) = (name for name, each in buckets.items() if "ReplicationConfiguration" in each["Properties"])
    (rule,) = buckets[name]["Properties"]["ReplicationConfiguration"]["Rules"]
    assert rule["SourceSelectionCriteria"] == {"SseKmsEncryptedObjects": {"Status": "Enabled"}}
    assert rule["Destination"]["EncryptionConfiguration"] == {"ReplicaKmsKeyID": COPY_KEY}
    assert protected_stack.termination_protection
    policies = with_admins(protected_template, "Operator", "Admin")
    bucket, deletions = policies.arn(name), ("s3:DeleteObject", "s3:DeleteObjectVersion", "s3:UpdateObjectEncryption")
    calls = [
        IamCall("BackupsBucketCopy", "s3:GetObjectVersionForReplication", f"{bucket}/daily.db"),
        IamCall("BackupsBucketCopy", "s3:GetObjectRetention", f"{bucket}/daily.db"),
        IamCall("BackupsBucketCopy", "s3:GetObjectLegalHold", f"{bucket}/daily.db"),
        IamCall(
            "BackupsBucketCopy", "kms:GenerateDataKey", KEY, context={"kms:ViaService": f"s3.{REGION}.amazonaws.com"}
        ),
        IamCall("BackupsBucketCopy", "s3:ReplicateObject", "arn:aws:s3:::the-copy/daily.db"),
        IamCall("BackupsBucketCopy", "s3:ReplicateDelete", "arn:aws:s3:::the-copy/daily.db", allowed=False),
        *(IamCall("Operator", action, f"{bucket}/daily.db") for action in ("s3:GetObjectVersion", "s3:PutObject")),
        *(
            IamCall(role, action, f"{policies.arn(each)}/daily.db", allowed=False)
            for role in ("Operator", "Admin")
            for action in deletions
            for each in buckets
        ),
        *(
            IamCall(
                role,
                action,
                f"{bucket}/named/etcd/golden/1768910400.db",
                allowed=(role, action) == ("Operator", "s3:DeleteObject"),
            )
            for role in ("Operator", "Admin")
            for action in deletions
        ),
        # The stack updates the bucket, and its owner can delete it on purpose.
        *(IamCall("Admin", f"s3:{each}", bucket) for each in ("PutLifecycleConfiguration", "DeleteBucketPolicy")),
    ]
    assert policies.mismatches(calls) == []


@pytest.mark.parametrize("options", [{"has_key": False, "lock_days": 0}, {"has_key": True, "lock_days": 35}])
def test_the_template_of_the_copy_is_valid(options, tmp_path):
    copy = make_template("orders", ACCOUNT, "recovery", **options)
    lint(copy, tmp_path)
    assert ("ObjectLockConfiguration" in only(copy, "AWS::S3::Bucket")) is options["has_key"]
