"""Checks before a run whether the credentials work unattended, and last long enough."""

import os
import time

import boto3.session
from dateutil.parser import isoparse

from acceptance.clean_up import clean_up_command
from etcd_aws.client.credentials import asks_for_mfa_code


class ExpiringCredentialsError(Exception):
    """The credentials are known to expire before the run can clean up."""


class MfaProfileError(Exception):
    """Each command of the run would ask for an MFA code."""


def needs_mfa_codes(session: boto3.session.Session) -> bool:
    """Whether each new process would ask for a code. Keys in the environment take precedence over the profile."""
    credentials = session.get_credentials()
    return credentials is not None and credentials.method == "assume-role" and asks_for_mfa_code(session.profile_name)


def refuse_mfa_profile(session: boto3.session.Session, hours: int) -> None:
    """Raise MfaProfileError if a run of this length would ask for codes. This check asks for none."""
    if needs_mfa_codes(session):
        raise MfaProfileError(
            f"nothing was created, because the profile {session.profile_name} would ask for an MFA code for each of "
            f"hundreds of commands. Use IAM Identity Center. Or set duration_seconds = {hours * 3600} in the profile, "
            "allow sessions of that length in its role, and enter one code with:\n"
            f'  eval "$(aws configure export-credentials --profile {session.profile_name} --format env)"\n'
            f"  unset AWS_PROFILE; export AWS_REGION={session.region_name}"
        )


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
        f"is deleted until you renew them and run: {clean_up_command(session.region_name)}"
    )
    if source == "login":  # https://github.com/aws/aws-cli/issues/10628
        notice += (
            "\nWarning: these credentials are from `aws login`. Its session can be lost when several processes renew "
            "it at once, as they do here. If that happens, sign in again and clean up. For a run that you do not "
            "watch, prefer IAM Identity Center or a profile that assumes a role."
        )
    return notice
