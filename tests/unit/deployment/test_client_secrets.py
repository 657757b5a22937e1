"""When a deployment fails because the clients' secrets cannot be filled.

Also tests lambda_src/etcd_aws_cluster/deployment/rehearsal.py.
"""

from unittest.mock import Mock

import pytest

from etcd_aws_cluster.deployment import client_secrets, rehearsal
from tests.unit.deployment.findings import problems


@pytest.mark.parametrize(("request_type", "problem"), [("Create", "No secret."), ("Update", ""), ("Delete", "")])
def test_only_a_creation_fails_if_the_signer_cannot_fill_the_secrets(monkeypatch, request_type, problem):
    response = {}
    monkeypatch.setattr("boto3.client", Mock())
    monkeypatch.setattr(client_secrets, "invoke_function", lambda *_: problems("No secret"))
    monkeypatch.setattr("etcd_aws_cluster.aws.custom_resource.respond", lambda _, **given: response.update(given))

    event = {"RequestType": request_type, "LogicalResourceId": "a", "ResourceProperties": {"Signer": "signer"}}
    rehearsal.handle(event, None)
    assert response["problem"] == problem
