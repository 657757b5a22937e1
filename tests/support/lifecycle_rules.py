"""Reads the lifecycle rules of the bucket with the snapshots from a template. The lab's buckets get no rules."""


def days_by_kind(template):
    """Return for how many days old versions are kept, by the kind of snapshot."""
    resources = template["Resources"].values()
    buckets = [resource["Properties"] for resource in resources if resource["Type"] == "AWS::S3::Bucket"]
    (bucket,) = (properties for properties in buckets if "VersioningConfiguration" in properties)
    rules = bucket["LifecycleConfiguration"]["Rules"]
    return {rule["Prefix"]: rule["NoncurrentVersionExpiration"]["NoncurrentDays"] for rule in rules if "Prefix" in rule}


def deployed_days_by_kind(lab, stack):
    """Do the same for the template that a stack has now."""
    return days_by_kind(lab.client("cloudformation").get_template(StackName=stack)["TemplateBody"])
