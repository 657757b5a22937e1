"""Hands the command's credentials to the agent's code and to the AWS CLI, so that neither asks for another MFA code."""

import os
from typing import NamedTuple

import botocore.session
from boto3.session import Session
from botocore.exceptions import NoCredentialsError

from etcd_aws_cdk.support.aws_session import convert_expiry_error

_COMPETING_VARIABLES = ("AWS_DEFAULT_PROFILE", "AWS_SECURITY_TOKEN", "AWS_CREDENTIAL_EXPIRATION")
"""The AWS CLI would prefer these to the profile and the keys that it is given, or take the keys for expired."""


class Keys(NamedTuple):
    """AWS credentials that are not renewed. An IAM user's have an empty token."""

    access_key: str
    secret_key: str
    token: str


def current_keys(session: Session) -> Keys:
    """Return the keys with which the session signs its calls now."""
    credentials = session.get_credentials()
    if credentials is None:
        raise NoCredentialsError

    try:
        frozen = credentials.get_frozen_credentials()
    except RuntimeError as error:
        convert_expiry_error(error)  # the session does this only during a call
        raise
    return Keys(frozen.access_key or "", frozen.secret_key or "", frozen.token or "")


def asks_for_mfa_code(profile_name: str) -> bool:
    """Whether the profile, or one from which it takes its credentials, assumes a role with MFA."""
    unvisited_profiles = dict(botocore.session.Session().full_config["profiles"])
    profile = unvisited_profiles.pop(profile_name, {})
    while "role_arn" in profile:
        if "mfa_serial" in profile:
            return True
        profile = unvisited_profiles.pop(profile.get("source_profile"), {})
    return False


def environment_with_keys(session: Session) -> dict[str, str]:
    """Return an environment in which the AWS CLI uses the session's current keys, and its profile's other settings.

    The AWS CLI cannot ask for a code, because it does not own the terminal. Keys in the environment take precedence
    over AWS_PROFILE, but not over --profile. They are never renewed, so other profiles do not get them.
    """
    environment = {name: value for name, value in os.environ.items() if name not in _COMPETING_VARIABLES}
    keys = current_keys(session)
    return environment | {
        "AWS_PROFILE": session.profile_name,
        "AWS_ACCESS_KEY_ID": keys.access_key,
        "AWS_SECRET_ACCESS_KEY": keys.secret_key,
        "AWS_SESSION_TOKEN": keys.token,
    }
