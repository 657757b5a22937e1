"""Acts as the operator, whose role has only the permissions that the manual lists."""

import os
from typing import Any

import boto3.session

from acceptance.names import CLUSTER, OPERATOR_ROLE

_OWNERS_VARIABLES = ("AWS_SECURITY_TOKEN", "AWS_CREDENTIAL_EXPIRATION")
"""botocore would combine the operator's keys with this token, which saml2aws sets, and with this expiry."""


class OperatorRole:
    """Assumes an operator's role for each use, because a run lasts longer than the role's credentials."""

    def __init__(self, session: boto3.session.Session, name: str = OPERATOR_ROLE) -> None:
        self._name = name
        self._iam = session.client("iam")
        self._sts = session.client("sts")

    def environment(self) -> dict[str, str]:
        """Return the environment for a command that runs as the operator."""
        credentials = self._assume()
        inherited = {name: value for name, value in os.environ.items() if name not in _OWNERS_VARIABLES}
        return {
            **inherited,
            "AWS_ACCESS_KEY_ID": credentials["AccessKeyId"],
            "AWS_SECRET_ACCESS_KEY": credentials["SecretAccessKey"],
            "AWS_SESSION_TOKEN": credentials["SessionToken"],
        }

    def client(self, service: Any) -> Any:  # noqa: ANN401 - boto3's client
        """Return a boto3 client that calls AWS as the operator."""
        credentials = self._assume()
        session = boto3.session.Session(
            aws_access_key_id=credentials["AccessKeyId"],
            aws_secret_access_key=credentials["SecretAccessKey"],
            aws_session_token=credentials["SessionToken"],
            region_name=self._sts.meta.region_name,
        )
        return session.client(service)

    def _assume(self) -> Any:  # noqa: ANN401 - boto3's response
        role_arn = self._iam.get_role(RoleName=self._name)["Role"]["Arn"]
        return self._sts.assume_role(RoleArn=role_arn, RoleSessionName=CLUSTER)["Credentials"]
