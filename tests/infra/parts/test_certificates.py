"""Certificates in the stack: the signer, who may ask it, and who may read certificates of your own."""

import json
from typing import Any
from unittest.mock import Mock

import pytest
from aws_cdk import assertions

from etcd_aws_cdk.parts import guard as deployment
from etcd_aws_cluster.api.handlers import Handler
from etcd_aws_cluster.api.names import signer_name
from etcd_aws_cluster.certificates.signer import Signer, SignerSettings, handle
from tests.support.aws_stubs import SESSION
from tests.support.templates import (
    ATTACHED,
    HTTPS,
    PSEUDO,
    SOMEWHERE,
    function,
    make_stack,
    needed_by,
    of_type,
    only,
    settings_of,
    synthesize,
    text,
)

Template = dict[str, Any]

HTTP = {"etcd:etcd_client_scheme": "http", "etcd:etcd_peer_scheme": "http"}
USER = "arn:aws:secretsmanager:eu-west-1:111122223333:secret:etcd-user-AbCdEf"
CLIENTS = {"etcd:client_roles": "apps/orders-app:orders,patroni"}
OWN = HTTPS | {
    "etcd:pki": "own",
    "etcd:controller_tls_source": "ssm:/tls/controller",
    "etcd:host_tls_source": "arn:aws:secretsmanager:eu-west-1:111122223333:secret:tls/{instance_id}",
}
CONTROLLER, HOSTS = "lambda.amazonaws.com", "ec2.amazonaws.com"
PREFIX = "arn:aws:ssm:eu-west-1:111122223333:parameter"


@pytest.fixture(scope="module")
def secured() -> Template:
    """The template of a cluster with a signer."""
    return synthesize(HTTPS | CLIENTS | {"etcd:etcd_user_secret_arn": USER, "etcd:dns_zone_name": "example.internal"})


def signer_settings(template: Template) -> SignerSettings:
    return SignerSettings(
        **json.loads(text(function(template, Handler.SIGNER)["Environment"]["Variables"]["SETTINGS"]))
    )


def test_without_https_there_is_no_signer() -> None:
    template = synthesize(HTTP)
    assert not settings_of(template).signer
    assert not of_type(template, "AWS::SecretsManager::Secret")


@pytest.mark.parametrize("context", [{"etcd:tls_transition": "true"}, {"etcd:etcd_peer_scheme": "https"}])
def test_there_is_a_signer_if_any_port_needs_certificates(context: dict[str, str]) -> None:
    template = synthesize(HTTP | context)
    assert settings_of(template).signer == function(template, Handler.SIGNER)["FunctionName"] == "etcd-signer-etcd"


def test_the_signer_runs_outside_the_vpc(secured: Template) -> None:
    assert "VpcConfig" not in function(secured, Handler.SIGNER)


def test_the_signer_knows_who_gets_which_certificate(secured: Template) -> None:
    (secret,) = of_type(secured, "AWS::SecretsManager::Secret")
    (members,) = (text(role) for role in only(secured, "AWS::IAM::InstanceProfile")["Roles"])
    found = signer_settings(secured)
    functions = {role for role in found.client_roles if role.startswith("<")}
    assert functions == {
        text(function(secured, handler)["Role"]).replace(".Arn", "")
        for handler in (
            Handler.CONTROLLER,
            Handler.GUARD,
            Handler.BACKUP,
            Handler.REPAIR,
            Handler.STATUS,
        )
    }
    assert found == SignerSettings(
        cluster="etcd",
        account=PSEUDO["AWS::AccountId"],
        ca_secret=f"<{secret}>",
        ca_generations=[1],
        member_role=members,
        member_hours=168,
        dns_names=["{instance_id}.etcd.example.internal", "etcd.example.internal"],
        client_roles=dict.fromkeys(functions, ""),
    )


def test_signer_and_functions_get_the_generations_of_the_ca() -> None:
    template = synthesize(HTTPS | {"etcd:ca_signing": "2", "etcd:ca_trusted": "1,2"})
    assert signer_settings(template).ca_generations == [2, 1]
    for handler in (Handler.CONTROLLER, Handler.GUARD):
        assert settings_of(template, handler).ca_generations == [2, 1]


def is_signer(body: dict[str, Any]) -> bool:
    return bool(body["Properties"]["Handler"] == Handler.SIGNER)


def test_the_guard_runs_before_the_signer_changes_and_instances_launch_after_it(
    secured: Template,
) -> None:
    (signer,) = (name for name, body in of_type(secured, "AWS::Lambda::Function").items() if is_signer(body))
    assert of_type(secured, deployment.GUARD).keys() <= needed_by(secured, signer)
    (group,) = of_type(secured, "AWS::AutoScaling::AutoScalingGroup")
    needed = needed_by(secured, group)
    assert signer in needed
    assert needed >= {
        name
        for name in of_type(secured, "AWS::IAM::Policy")
        if not name.startswith(("RepairFunction", "StatusFunction"))
    }


def test_instances_of_an_existing_group_get_certificates() -> None:
    stack = make_stack(ATTACHED | HTTPS | {"etcd:members_role_name": "apps/hosts"}, env=SOMEWHERE)
    template = dict(assertions.Template.from_stack(stack).to_json())
    assert signer_settings(template).member_role == "hosts"
    permissions = of_type(template, "AWS::Lambda::Permission").values()
    of_signer = [
        each["Properties"] for each in permissions if "Certificates" in text(each["Properties"]["FunctionName"])
    ]
    callers = {text(permission["Principal"]) for permission in of_signer}
    assert callers - {"events.amazonaws.com"} == {f"arn:aws:iam::{PSEUDO['AWS::AccountId']}:role/apps/hosts"}


@pytest.mark.parametrize("cluster", ["orders", "o" * 63, "a.group_with.dots", "g" * 100])
def test_the_signers_name_is_valid(cluster: str) -> None:
    assert len(signer_name(cluster)) <= 64
    assert "." not in signer_name(cluster)
    assert signer_name(cluster) != signer_name(f"{cluster}.")


def test_a_launch_warms_up_the_signers_aws_clients(secured: Template, monkeypatch: pytest.MonkeyPatch) -> None:
    (rule,) = (each["Properties"] for name, each in of_type(secured, "AWS::Events::Rule").items() if "WarmUp" in name)
    assert rule["EventPattern"]["detail"] == {"AutoScalingGroupName": ["etcd"]}
    session = Mock(wraps=SESSION)
    signer = Signer(signer_settings(secured), session)
    monkeypatch.setattr("etcd_aws_cluster.certificates.signer._signer", lambda: signer)
    session.reset_mock()

    assert handle(json.loads(rule["Targets"][0]["Input"]), Mock()) is None
    assert [call.args[0] for call in session.client.call_args_list] == ["autoscaling", "ec2", "iam"]
