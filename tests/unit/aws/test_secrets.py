"""The calls to Secrets Manager. An unreadable secret is never treated as a missing one."""

import pytest

from etcd_aws_cluster.aws.secrets import SecretReader
from etcd_aws_cluster.core.errors import AwsError
from tests.support.aws_stubs import SESSION, scripted

MANAGER, SSM = SESSION.client("secretsmanager"), SESSION.client("ssm")
ARN = "arn:aws:secretsmanager:eu-west-1:123456789012:secret:ca-AbCdEf"
READER = SecretReader(secrets_manager=lambda: MANAGER, ssm=SSM)


def test_secrets_are_read_from_secrets_manager_or_from_an_encrypted_parameter() -> None:
    with scripted(MANAGER) as secrets, scripted(SSM) as parameters:
        secrets.add_response("get_secret_value", {"SecretString": "a"}, {"SecretId": ARN})
        parameters.add_response(
            "get_parameter",
            {"Parameter": {"Name": "/tls/controller", "Value": "b"}},
            {"Name": "/tls/controller", "WithDecryption": True},
        )
        assert READER.read(ARN) == "a"
        assert READER.read("ssm:/tls/controller") == "b"


def test_a_binary_or_unreadable_secret_is_an_error() -> None:
    with scripted(MANAGER) as answers:
        answers.add_response("get_secret_value", {"SecretBinary": b"x"})
        answers.add_client_error("get_secret_value", "AccessDeniedException", "why")
        with pytest.raises(AwsError, match="is binary, expected text"):
            READER.read(ARN)
        with pytest.raises(AwsError, match=f"GetSecretValue for {ARN} failed: AccessDeniedException"):
            READER.read(ARN)
