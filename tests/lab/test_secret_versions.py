"""Versions in the simulated Secrets Manager. The signer stores each CA generation as one version."""

from collections.abc import Iterator
from typing import Any

import pytest
from botocore.exceptions import ClientError

from lab import Lab

FIRST, SECOND = (f"{'0' * 31}{number}" for number in (1, 2))


@pytest.fixture(scope="module")
def secrets(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    """A client, and a secret ``ca`` with a value."""
    with Lab(tmp_path_factory.mktemp("lab")) as lab:
        client = lab.client("secretsmanager")
        client.create_secret(Name="ca", SecretString="generated")
        yield client


def test_a_request_token_creates_one_version_that_cannot_be_changed(secrets: Any) -> None:
    for _ in range(2):
        put = secrets.put_secret_value(SecretId="ca", SecretString="a", ClientRequestToken=FIRST, VersionStages=["1"])
        assert put["VersionId"] == FIRST
    with pytest.raises(ClientError) as refused:
        secrets.put_secret_value(SecretId="ca", SecretString="b", ClientRequestToken=FIRST, VersionStages=["1"])
    assert refused.value.response["Error"]["Code"] == "ResourceExistsException"
    assert secrets.get_secret_value(SecretId="ca", VersionId=FIRST)["SecretString"] == "a"


def test_a_version_with_a_label_of_its_own_does_not_become_the_current_one(secrets: Any) -> None:
    secrets.put_secret_value(SecretId="ca", SecretString="c", ClientRequestToken=SECOND, VersionStages=["2"])
    assert secrets.get_secret_value(SecretId="ca")["SecretString"] == "generated"
    assert secrets.get_secret_value(SecretId="ca", VersionStage="2")["VersionId"] == SECOND
