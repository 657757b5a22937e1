"""Checks who may assume the role of the cluster's instances, even while IAM is unavailable.

New members should depend only on their own region, but IAM's API runs in one region for the whole world. So the role's
trust policy is cached in the CA's secret. That adds no risk: anyone who can write there could replace the CA itself.
https://docs.aws.amazon.com/whitepapers/latest/aws-fault-isolation-boundaries/appendix-a---partitional-service-guidance.html
"""

import json
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from aws_lambda_powertools import Logger
from botocore.exceptions import ClientError

from ..aws.errors import aws_call, expect
from ..core.access.trust import only_ec2_may_assume
from ..core.errors import AwsError

if TYPE_CHECKING:
    from mypy_boto3_secretsmanager.client import SecretsManagerClient

_LABEL = "member-role"
_DAY_S = 86400
_MAX_AGE_S = 7 * _DAY_S
_SERVER_ERROR = 500

logger = Logger()


class MemberRole:
    """The role of the cluster's instances.

    Args:
        name: The role's name.
        iam: An IAM client with short timeouts, since the cached trust policy can be used instead.
        secret: The ARN of the secret that holds the CA.
        now: Returns epoch seconds.
    """

    def __init__(
        self,
        name: str,
        iam: Any,  # noqa: ANN401 - a boto3 client
        secrets_manager: SecretsManagerClient,
        secret: str,
        now: Callable[[], float],
    ) -> None:
        self._name = name
        self._iam = iam
        self._secrets_manager = secrets_manager
        self._secret = secret  # the CA's secret, which also holds the cached trust policy
        self._now = now

    def is_only_for_ec2(self) -> bool:
        """Whether only EC2 can assume the role. If IAM is unavailable, use a trust policy cached in the last week."""
        try:
            with aws_call("GetRole", self._name):
                trust = self._iam.get_role(RoleName=self._name)["Role"]["AssumeRolePolicyDocument"]
        except AwsError as error:
            if _is_refusal(error.__cause__):
                raise
            trust = self._cached_trust(_MAX_AGE_S)
            if trust is None:
                raise
            logger.warning(
                "IAM is unavailable, so the cached trust policy of the members' role is used",
                extra={"reason": str(error)},
            )
        else:
            with suppress(AwsError):
                self._cache_trust(trust)
        return only_ec2_may_assume(trust)

    def _cached_trust(self, max_age_s: float) -> Mapping[str, Any] | None:
        """Return this role's cached trust policy, or None if there is none or it is too old."""
        cached: dict[str, Any] = {}
        with aws_call("GetSecretValue", f"{_LABEL} in {self._secret}"), expect("ResourceNotFoundException"):
            version = self._secrets_manager.get_secret_value(SecretId=self._secret, VersionStage=_LABEL)
            cached = json.loads(version["SecretString"])

        is_valid = cached.get("role") == self._name and self._now() - cached["asked_at"] < max_age_s
        return cached["trust"] if is_valid else None

    def _cache_trust(self, trust: Mapping[str, Any]) -> None:
        """Cache the trust policy if it has changed, or once a day.

        Writing it on each call would pile up versions, because Secrets Manager keeps each one for a day.
        """
        if self._cached_trust(_DAY_S) == trust:
            return
        text = json.dumps({"role": self._name, "asked_at": int(self._now()), "trust": trust})
        with aws_call("PutSecretValue", f"{_LABEL} in {self._secret}"):
            self._secrets_manager.put_secret_value(SecretId=self._secret, SecretString=text, VersionStages=[_LABEL])


def _is_refusal(error: BaseException | None) -> bool:
    """Whether IAM is available but refused the call.

    Throttling counts as a refusal. Otherwise an attacker could provoke throttling, so that the signer would use its
    cached trust policy, which may be outdated.
    """
    return isinstance(error, ClientError) and error.response["ResponseMetadata"]["HTTPStatusCode"] < _SERVER_ERROR
