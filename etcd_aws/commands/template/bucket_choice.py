"""Chooses the bucket for a stack's files. The launch template names it, so another bucket replaces all members."""

from boto3.session import Session
from botocore.exceptions import BotoCoreError, ClientError

from etcd_aws_cdk.settings.model import Settings

from ...console import say
from ...errors import CommandError
from .bucket import Bucket, Place
from .deployed import Deployed


def prepare_bucket(session: Session, settings: Settings, deployed: Deployed, requested_bucket: str) -> Place:
    """Check and return the requested bucket, or else the deployed stack's bucket, or else the default one.

    Only the default bucket is created if it is missing.
    """
    cluster = settings.cluster_name
    account = session.client("sts").get_caller_identity()["Account"]
    default = Place(account, session.region_name, f"etcd-aws-cluster-{account}-{session.region_name}")

    if requested_bucket:
        place = default._replace(bucket=requested_bucket)
        Bucket(session, place, cluster).check()
        return place

    if deployed.bucket and deployed.bucket != default.bucket:
        place = default._replace(bucket=deployed.bucket)
        if _keep_if_exists(Bucket(session, place, cluster), deployed):
            return place
        say(_missing_bucket_notice(deployed, default.bucket, settings))

    bucket = Bucket(session, default, cluster)
    if bucket.create_if_missing():
        say(f"Created the bucket {default.bucket} for the functions' code and the agent.")
    elif deployed.bucket == default.bucket:
        _keep(bucket, deployed)
    else:
        bucket.check()
    return default


def _keep_if_exists(bucket: Bucket, deployed: Deployed) -> bool:
    """Return False if the stack's custom bucket is missing. After any other error, the user has to choose."""
    try:
        if not bucket.exists():
            return False
        _keep(bucket, deployed)
    except (BotoCoreError, ClientError) as error:
        raise CommandError(
            f"cannot read the bucket {deployed.bucket}, which the stack {deployed.name} uses: {error}\n"
            "Check your access to the bucket, and run the command again. Or choose another bucket with --bucket, "
            "which replaces the stack's members"
        ) from error
    return True


def _keep(bucket: Bucket, deployed: Deployed) -> None:
    say(f"Keeping the bucket {deployed.bucket}, which the stack {deployed.name} uses.")
    bucket.check()


def _missing_bucket_notice(deployed: Deployed, new_bucket: str, settings: Settings) -> str:
    if settings.attach:
        consequence = "After the deployment, put the new output AgentUrl into the group's user data."
    else:
        consequence = "The deployment will replace all members."
    return (
        f"The bucket {deployed.bucket}, which the stack {deployed.name} uses, no longer exists. "
        "New instances and rollbacks need its files.\n"
        f"The new template uses {new_bucket}. {consequence}\n"
        f"To restore the files instead, create the bucket {deployed.bucket} again. "
        "Then repeat this command with the deployed settings and version of etcd-aws."
    )
