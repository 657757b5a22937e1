"""A KMS key is checked before it is used, and can never be changed."""

import json
from dataclasses import replace
from unittest.mock import MagicMock

import pytest

from etcd_aws_cluster.deployment import key_check
from etcd_aws_cluster.deployment.guard.rules import GuardedSettings, key_problems
from tests.support.key_policy import DOCUMENTED

PROPERTIES = {"Key": "key", "Account": "111122223333", "Uses": ["snapshots", "secrets", "volumes", "alarms"]}
PLAIN = GuardedSettings(
    **dict.fromkeys(("etcd_version", "etcd_client_scheme", "etcd_peer_scheme", "etcd_client_port"), ""),
    **dict.fromkeys(("etcd_peer_port", "tls_transition", "pki", "ca_signing", "ca_trusted"), ""),
)


def kms(statements, state="Enabled", grants=()):
    client = MagicMock()
    client.describe_key.return_value = {"KeyMetadata": {"KeyState": state, "KeySpec": "SYMMETRIC_DEFAULT"}}
    client.get_key_policy.return_value = {"Policy": json.dumps({"Statement": statements})}
    client.get_paginator.return_value.paginate.return_value = [{"Grants": list(grants)}]
    return client


def without(sid):
    return [each for each in DOCUMENTED if each["Sid"] != sid]


def test_the_documented_policy_passes():
    assert list(key_check.problems(kms(DOCUMENTED), PROPERTIES)) == []


@pytest.mark.parametrize(
    ("sid", "said"),
    [("IamPolicies", "hosts to read snapshots"), ("Volumes", "Auto Scaling"), ("Alarms", "CloudWatch to publish")],
)
def test_a_policy_that_lacks_a_statement_is_refused(sid, said):
    denied = [each | {"Effect": "Deny"} for each in DOCUMENTED if each["Sid"] == sid]
    assert said in next(key_check.problems(kms(without(sid) + denied), PROPERTIES))


def test_a_grant_counts_and_a_disabled_key_does_not():
    role = "arn:aws:iam::111122223333:role/aws-service-role/autoscaling.amazonaws.com/AWSServiceRoleForAutoScaling"
    grant = {"GranteePrincipal": role, "Operations": ["CreateGrant"]}
    assert list(key_check.problems(kms(without("Volumes"), grants=[grant]), PROPERTIES)) == []
    assert "its state is Disabled" in next(key_check.problems(kms(DOCUMENTED, "Disabled"), PROPERTIES))


@pytest.mark.parametrize(
    ("kind", "status", "is_refused"),
    [
        ("Create", "CREATE_IN_PROGRESS", True),
        ("Update", "UPDATE_IN_PROGRESS", True),
        ("Update", "UPDATE_ROLLBACK_IN_PROGRESS", False),
        ("Delete", "DELETE_IN_PROGRESS", False),
    ],
)
def test_a_rollback_and_a_deletion_never_fail(kind, status, is_refused, monkeypatch):
    client, answers = kms(without("Alarms")), []
    client.describe_stacks.return_value = {"Stacks": [{"StackStatus": status}]}
    monkeypatch.setattr(key_check, "shared_session", lambda: MagicMock(client=lambda *_, **__: client))
    monkeypatch.setattr(key_check, "respond_to", lambda _event, work: answers.append(work()))
    key_check.handle({"RequestType": kind, "StackId": "stack", "ResourceProperties": PROPERTIES}, None)
    assert [bool(each) for each in answers] == [is_refused]


@pytest.mark.parametrize(
    ("deployed", "asked", "is_rollback", "is_refused"),
    [
        ("", "a", False, False),
        ("a", "a", False, False),
        ("a", "b", False, True),
        ("a", "", False, True),
        ("a", "", True, False),
    ],
)
def test_a_key_can_be_set_but_not_changed_or_removed(deployed, asked, is_rollback, is_refused):
    found = key_problems(replace(PLAIN, kms_key=asked), replace(PLAIN, kms_key=deployed), lambda: is_rollback)
    assert bool(list(found)) is is_refused
