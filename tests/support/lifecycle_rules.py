"""Reads the lifecycle rules of the bucket with the snapshots from a template. The lab's buckets get no rules."""

from itertools import groupby, islice
from operator import itemgetter

_APPLIED_FIELDS = {"Status", "Prefix", "NoncurrentVersionExpiration", "AbortIncompleteMultipartUpload"}


def _rules(template):
    resources = template["Resources"].values()
    buckets = [resource["Properties"] for resource in resources if resource["Type"] == "AWS::S3::Bucket"]
    (bucket,) = (properties for properties in buckets if "VersioningConfiguration" in properties)
    return bucket["LifecycleConfiguration"]["Rules"]


def _deployed_template(lab, stack):
    return lab.client("cloudformation").get_template(StackName=stack)["TemplateBody"]


def days_by_kind(template):
    """Return for how many days old versions are kept, by the kind of snapshot."""
    rules = [rule for rule in _rules(template) if "Prefix" in rule]
    return {rule["Prefix"]: rule["NoncurrentVersionExpiration"]["NoncurrentDays"] for rule in rules}


def deployed_days_by_kind(lab, stack):
    """Do the same for the template that a stack has now."""
    return days_by_kind(_deployed_template(lab, stack))


def let_years_pass(lab, stack, bucket):
    """Delete each version that the rules in a stack's template would expire in the end."""
    s3 = lab.client("s3")
    policy = s3.get_bucket_policy(Bucket=bucket)["Policy"]
    s3.delete_bucket_policy(Bucket=bucket)  # lifecycle rules need no permission

    for rule in _rules(_deployed_template(lab, stack)):
        assert rule.keys() <= _APPLIED_FIELDS, f"this cannot apply {rule}"
        if expiration := rule.get("NoncurrentVersionExpiration"):
            versions = s3.list_object_versions(Bucket=bucket, Prefix=rule.get("Prefix", "")).get("Versions", [])
            noncurrent = [version for version in versions if not version["IsLatest"]]
            for key, newest_first in groupby(noncurrent, itemgetter("Key")):
                for version in islice(newest_first, expiration.get("NewerNoncurrentVersions", 0), None):
                    s3.delete_object(Bucket=bucket, Key=key, VersionId=version["VersionId"])

    s3.put_bucket_policy(Bucket=bucket, Policy=policy)
