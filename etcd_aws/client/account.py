"""Finds out in which account and region a command runs, and which flags lead another command there."""

import os
from argparse import Namespace
from collections.abc import Collection
from contextlib import suppress

import botocore.session
from boto3.session import Session
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from ..advice import Scope

_ONE_SHORT_ATTEMPT = Config(connect_timeout=2, read_timeout=2, retries={"total_max_attempts": 1})


def requested_region(options: Namespace) -> str | None:
    """Return the region from --region or AWS_REGION. boto3 and version 1 of the AWS CLI ignore that variable."""
    return options.region or os.environ.get("AWS_REGION") or None


def scope_of(session: Session, options: Namespace, subcommands: Collection[str]) -> Scope:
    """Return what suggested commands need to reach the session's account and region. This makes no call."""
    exported_profile = os.environ.get("AWS_DEFAULT_PROFILE") or os.environ.get("AWS_PROFILE")

    profile = options.profile or exported_profile
    region = options.region
    if exported_profile and not options.profile and _is_overridden(exported_profile):
        # As a flag, the profile would replace the exported credentials. But it may still have supplied the region.
        profile = None
        if not requested_region(options):
            region = session.region_name

    return Scope(
        subcommands=subcommands,
        cluster=getattr(options, "cluster", None),
        profile=profile,
        region=region,
        aws_cli_region=region or requested_region(options),
    )


def _is_overridden(exported_profile: str) -> bool:
    """Whether botocore prefers exported credentials to the profile that the environment names.

    Its order is: exported keys, a role that the profile assumes, an exported web identity, the rest of the profile.
    """
    if os.environ.get("AWS_ACCESS_KEY_ID"):
        return True
    if not os.environ.get("AWS_WEB_IDENTITY_TOKEN_FILE"):
        return False

    settings = botocore.session.Session().full_config["profiles"].get(exported_profile, {})
    assumes_role = "role_arn" in settings and "web_identity_token_file" not in settings
    return not assumes_role


def describe_location(session: Session, scope: Scope) -> str:
    """Return a sentence with the cluster's account, region and profile. If STS fails, it omits the account."""
    parts = []
    with suppress(BotoCoreError, ClientError):  # a recovery must not depend on STS
        identity = session.client("sts", config=_ONE_SHORT_ATTEMPT).get_caller_identity()
        parts.append(f"account {identity['Account']}")
    parts.append(f"region {session.region_name}")
    if scope.profile:
        parts.append(f"profile {scope.profile}")
    return f"This is the cluster {scope.cluster} in {', '.join(parts)}."
