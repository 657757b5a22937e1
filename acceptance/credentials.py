"""Checks before a run whether the credentials last long enough."""

from __future__ import annotations

import os
import time

import boto3.session
from dateutil.parser import isoparse


class ExpiringCredentialsError(Exception):
    """The credentials are known to expire before the run can clean up."""


def credentials_notice(session: boto3.session.Session, hours: int) -> str:
    """Return what the user must know about the credentials of a run that may take this long.

    Raises:
        ExpiringCredentialsError: The credentials come from environment variables, and expire too early.
    """
    credentials = session.get_credentials()
    source = credentials.method if credentials else None

    # `aws configure export-credentials` sets this variable. Nothing can renew a running process's environment.
    expiry = os.environ.get("AWS_CREDENTIAL_EXPIRATION")
    if source == "env" and expiry and isoparse(expiry).timestamp() < time.time() + hours * 3600:
        raise ExpiringCredentialsError(
            f"the credentials in the environment expire at {expiry}, but must last {hours} hours. Use credentials "
            "that last longer, or an AWS_PROFILE that renews them"
        )

    notice = (
        f"Your credentials, or the login that renews them, must last {hours} hours. If they expire earlier, nothing "
        "is deleted until you renew them and run: make acceptance ARGS=--clean-up"
    )
    if source == "login":  # https://github.com/aws/aws-cli/issues/10628
        notice += (
            "\nWarning: these credentials are from `aws login`. Its session can be lost when several processes renew "
            "it at once, as they do here. Prefer IAM Identity Center or a profile that assumes a role."
        )
    return notice
