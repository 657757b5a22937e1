"""How the controller is put together.

Also tests lambda_src/etcd_aws_cluster/aws/backup_function.py and lambda_src/etcd_aws_cluster/handler.py.
"""

import json
import os
import subprocess
import sys
from typing import Any
from unittest.mock import MagicMock, Mock

import boto3.session
import botocore.session
import pytest
from botocore.awsrequest import AWSResponse
from botocore.compat import HTTPHeaders

from etcd_aws_cluster.api.backup_operations import TakeSnapshotIfDue, parse
from etcd_aws_cluster.controller.tasks.hook_check import report_broken_hooks
from etcd_aws_cluster.controller.wiring import build
from etcd_aws_cluster.core.errors import AwsError
from etcd_aws_cluster.etcd.client import EtcdClient
from tests.builders import a_view
from tests.support.function_settings import REQUIRED_SETTINGS, read_settings
from tests.unit.controller.first_records import FORMED, RESTORING


@pytest.fixture
def session(monkeypatch: pytest.MonkeyPatch) -> tuple[boto3.session.Session, list[str]]:
    """A session, and the services that clients were made for."""
    made: list[str] = []
    session = botocore.session.get_session()
    create_client = session.create_client

    def create_and_note(service_name: str, *args: Any, **more: Any) -> Any:
        made.append(service_name)
        return create_client(service_name, *args, **more)

    monkeypatch.setattr(session, "create_client", create_and_note)
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        monkeypatch.setenv(name, "test")
    monkeypatch.setenv("AWS_DEFAULT_REGION", "eu-west-1")
    return boto3.session.Session(botocore_session=session), made


@pytest.mark.parametrize(
    ("more", "clients"),
    [
        ({}, []),
        ({"signer": "etcd-signer"}, []),
        ({"tls_source": "ssm:/tls"}, []),
        ({"etcd_user_secret": "arn"}, []),
        ({"domain": {"zone_id": "Z1", "name": "etcd.etcd.internal", "owner": "1/eu-west-1/etcd"}}, ["route53"]),
    ],
)
def test_building_the_controller_creates_only_the_clients_that_it_needs(
    session: tuple[boto3.session.Session, list[str]], more: dict[str, Any], clients: list[str]
) -> None:
    made_by, made = session

    build(read_settings(**more), made_by)

    # secretsmanager only when a certificate is needed
    assert sorted(made) == sorted(["autoscaling", "ec2", "ssm", *clients])


def test_without_tls_the_library_for_certificates_is_not_loaded() -> None:
    program = f"""
import boto3.session, sys
from etcd_aws_cluster.runtime.settings import FunctionSettings
from etcd_aws_cluster import handler
from etcd_aws_cluster.controller import wiring
settings = FunctionSettings.from_environment({{"SETTINGS": {json.dumps(REQUIRED_SETTINGS)!r}}})
wiring.build(settings, boto3.session.Session())
print([name for name in sys.modules if name.startswith(("etcd_aws_cluster.certificates", "cryptography"))])
"""
    ran = subprocess.run(
        [sys.executable, "-c", program],
        env={"PYTHONPATH": os.pathsep.join(sys.path), "AWS_DEFAULT_REGION": "eu-west-1"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert ran.stdout.strip() == "[]", ran.stderr


def test_no_connection_to_etcd_outlives_a_run(
    session: tuple[boto3.session.Session, list[str]], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Between two runs Lambda freezes the function, and the other end gives the connection up."""
    closed: list[str] = []
    monkeypatch.setattr(EtcdClient, "close", lambda _: closed.append("etcd"))
    refusal: Any = AWSResponse("https://aws", 400, HTTPHeaders(), None)
    refusal._content = b"{}"
    session[0].events.register("before-send", lambda **_: refusal)
    with pytest.raises(AwsError):
        build(read_settings(), session[0]).run(lambda: 0)
    assert closed == ["etcd"]


def test_the_controller_starts_an_hourly_backup_run_after_a_restore(monkeypatch):
    reconciler, session = Mock(), Mock(region_name="eu-west-1")
    monkeypatch.setattr("etcd_aws_cluster.controller.wiring.Reconciler", reconciler)
    build(read_settings(backup_function="etcd-backup-etcd"), session)
    tasks = reconciler.call_args.kwargs["background_tasks"]
    (task,) = (each.run for each in tasks if each.name == "first snapshot")

    task(a_view(record=RESTORING))
    task(a_view(record=FORMED))

    request = session.client().invoke.call_args.kwargs
    assert (request["FunctionName"], request["InvocationType"]) == ("etcd-backup-etcd", "Event")
    assert parse(json.loads(request["Payload"])) == TakeSnapshotIfDue(is_quick=False)


@pytest.mark.parametrize("is_attached", [True, False])
def test_the_controller_reports_broken_hooks_of_any_group(monkeypatch, is_attached):
    reconciler = Mock()
    monkeypatch.setattr("etcd_aws_cluster.controller.wiring.Reconciler", reconciler)
    build(read_settings(group_is_attached=is_attached), Mock(region_name="eu-west-1"))
    assert report_broken_hooks in [task.run for task in reconciler.call_args.kwargs["background_tasks"]]


def test_each_run_may_look_for_a_new_password_with_the_short_timeouts_of_background_tasks(monkeypatch):
    user_sync = Mock()
    monkeypatch.setattr("etcd_aws_cluster.controller.wiring.UserSync", user_sync)
    monkeypatch.setattr("etcd_aws_cluster.controller.wiring.Reconciler", Mock())
    monkeypatch.setattr("etcd_aws_cluster.controller.wiring.connect", MagicMock())
    session = Mock()
    get_secret_value = session.client.return_value.get_secret_value
    get_secret_value.return_value = {"SecretString": '{"password": "new"}'}

    build(read_settings(own_user_secret="arn:secret"), session).run(lambda: 60)

    user_sync.return_value.begin_run.assert_called_once()
    assert user_sync.call_args.kwargs["password"]("etcd-aws") == "new"
    assert session.client.call_args.kwargs["config"].read_timeout == 2
    user_sync.call_args.kwargs["previous_password"]()
    get_secret_value.assert_called_with(SecretId="arn:secret", VersionStage="AWSPREVIOUS")
