"""Edits the secret of the functions' etcd user, as docs/users.md describes."""

import json
import secrets

import boto3.session

from acceptance.waiting import wait_until
from etcd_aws_cluster.api.clients import FUNCTIONS_USER, user_secret_name

_PROPAGATION_TIMEOUT_S = 120


def undo_edits_and_change_password(session: boto3.session.Session, cluster: str) -> None:
    """Make two invalid edits, make the working version current again, and store a new password."""
    client = session.client("secretsmanager")
    name = user_secret_name(cluster, FUNCTIONS_USER)
    working_version = client.get_secret_value(SecretId=name)["VersionId"]

    def is_listed_with(*labels: str) -> bool:
        versions = client.list_secret_version_ids(SecretId=name, IncludeDeprecated=True)["Versions"]
        labels_by_version = {version["VersionId"]: version.get("VersionStages", []) for version in versions}
        return labels_by_version.get(working_version) == list(labels)

    edit = client.put_secret_value(SecretId=name, SecretString="not JSON")
    try:
        edit = client.put_secret_value(SecretId=name, SecretString="still not JSON")
        wait_until(is_listed_with, "the working version is not listed without a label", _PROPAGATION_TIMEOUT_S)
    finally:
        client.update_secret_version_stage(
            SecretId=name,
            VersionStage="AWSCURRENT",
            MoveToVersionId=working_version,
            RemoveFromVersionId=edit["VersionId"],
        )

    client.put_secret_value(SecretId=name, SecretString=json.dumps({"password": secrets.token_hex(16)}))
    wait_until(
        lambda: is_listed_with("AWSPREVIOUS"), "the working version is not the previous one", _PROPAGATION_TIMEOUT_S
    )
