"""Reads secrets that an operator has stored."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from ..core.errors import AwsError
from .errors import aws_call, expect

if TYPE_CHECKING:
    from mypy_boto3_secretsmanager.client import SecretsManagerClient
    from mypy_boto3_ssm.client import SSMClient

_PARAMETER_PREFIX = "ssm:"


class SecretReader:
    """Reads secrets from Secrets Manager and Parameter Store."""

    def __init__(self, *, secrets_manager: Callable[[], SecretsManagerClient], ssm: SSMClient) -> None:
        self._secrets_manager = secrets_manager
        self._ssm = ssm

    def read(self, source: str) -> str:
        """Return the value of a secret (``source`` is its ARN) or of a parameter (``ssm:/name``)."""
        if source.startswith(_PARAMETER_PREFIX):
            name = source.removeprefix(_PARAMETER_PREFIX)
            with aws_call("GetParameter", name):
                return self._ssm.get_parameter(Name=name, WithDecryption=True)["Parameter"]["Value"]

        with aws_call("GetSecretValue", source):
            response = self._secrets_manager().get_secret_value(SecretId=source)
        if "SecretString" not in response:
            raise AwsError(f"GetSecretValue for {source}: the secret is binary, expected text")
        return response["SecretString"]


class SecretVersions:
    """Reads the current and the previous version of secrets in Secrets Manager."""

    def __init__(self, secrets_manager: Callable[[], SecretsManagerClient]) -> None:
        self._secrets_manager = secrets_manager

    def read_current(self, secret: str) -> str:
        """Return the text of a secret's current version. The text of a binary version is empty."""
        with aws_call("GetSecretValue", secret):
            return self._secrets_manager().get_secret_value(SecretId=secret).get("SecretString", "")

    def read_previous(self, secret: str) -> str | None:
        """Return the text from before a secret's last change. None if it has never changed, or was binary."""
        with aws_call("GetSecretValue", secret), expect("ResourceNotFoundException"):
            response = self._secrets_manager().get_secret_value(SecretId=secret, VersionStage="AWSPREVIOUS")
            return response.get("SecretString")
        return None
