"""The controller's trial calls before a first deployment."""

from typing import Any
from unittest.mock import MagicMock, Mock

import pytest
from botocore.exceptions import ClientError, ConnectTimeoutError

from etcd_aws_cluster.controller.preflight import run_preflight
from etcd_aws_cluster.core.errors import EtcdError
from tests.support.aws_stubs import SESSION
from tests.support.function_settings import read_settings


@pytest.mark.parametrize(
    ("error", "beginning"),
    [
        (ClientError({"Error": {"Code": "ValidationError"}}, ""), ""),
        (
            ClientError({"Error": {"Code": "AccessDenied"}}, ""),
            "Warning: A trial call of CompleteLifecycleAction returned AccessDenied",
        ),
        (ConnectTimeoutError(endpoint_url="https://autoscaling"), "CompleteLifecycleAction for "),
    ],
)
def test_errors_about_a_group_that_does_not_exist_yet_do_not_fail_the_check(
    monkeypatch: pytest.MonkeyPatch, error: Exception, beginning: str
) -> None:
    monkeypatch.setattr("etcd_aws_cluster.controller.preflight.connect", MagicMock())
    client = Mock(**{"complete_lifecycle_action.side_effect": error})
    found = run_preflight(read_settings(), Mock(**{"client.return_value": client}))
    assert [each[: len(beginning)] for each in found] == [beginning] * bool(beginning)


def test_each_failed_call_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    def user() -> None:
        raise EtcdError("arn: field password is missing or empty, expected a string")

    def calls(*_: Any) -> Any:
        return iter([lambda: None, user])

    monkeypatch.setattr("etcd_aws_cluster.controller.preflight._calls", calls)
    assert run_preflight(read_settings(), SESSION) == ["arn: field password is missing or empty, expected a string"]


def test_the_check_does_not_need_a_previous_password():
    client = MagicMock(**{"get_secret_value.return_value": {"SecretString": '{"password": "generated"}'}})

    findings = run_preflight(read_settings(own_user_secret="arn:secret"), Mock(**{"client.return_value": client}))

    client.get_secret_value.assert_called_once_with(SecretId="arn:secret")
    assert not [finding for finding in findings if "secret" in finding]
