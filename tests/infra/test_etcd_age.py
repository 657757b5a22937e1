"""What the stack and its synthesis report about an old etcd release."""

import json
import re
from datetime import UTC, datetime, timedelta
from unittest.mock import Mock

import aws_cdk as cdk
import pytest

from etcd_aws_cdk import EtcdCluster
from etcd_aws_cdk.settings.known_releases import release_dates
from etcd_aws_cdk.settings.recommended import as_context
from etcd_aws_cluster.api.handlers import Handler
from etcd_aws_cluster.controller import wiring
from etcd_aws_cluster.runtime.settings import FunctionSettings
from tests.support.aws_stubs import SESSION
from tests.support.templates import GROUP, HTTPS, function, make_app, make_stack, needed_by, of_type, synthesize, text

LISTED = {"etcd:etcd_alarm_days": 120, "etcd:etcd_version": "3.7.4"}
UNLISTED = LISTED | {"etcd:etcd_version": "3.7.999", "etcd:etcd_sha256": "0" * 64}


def notices(context, level):
    return notices_in(make_stack(context), level)


def notices_in(stack, level):
    constructs = stack.node.find_all()
    entries = [entry for construct in constructs for entry in construct.node.metadata]
    return "\n".join(entry.data for entry in entries if entry.type == f"aws:cdk:{level}")


@pytest.mark.parametrize(
    ("context", "content"),
    [(LISTED, {"version": "3.7.4", "released_on": "2026-11-18"}), (UNLISTED, {"version": "3.7.999"})],
)
def test_the_release_is_stored_after_the_members_run_it(context, content):
    template = synthesize(context)

    ((logical_id, parameter),) = of_type(template, "AWS::SSM::Parameter").items()

    assert parameter["Properties"]["Name"] == "/etcd-aws-cluster/etcd/etcd-release"
    assert json.loads(parameter["Properties"]["Value"]) == content
    assert of_type(template, GROUP).keys() <= needed_by(template, logical_id)


@pytest.mark.parametrize(
    ("context", "has_alarm"), [(LISTED, True), ({}, False), (LISTED | {"etcd:monitoring": False}, False)]
)
def test_the_alarm_and_its_metric_need_the_setting_and_monitoring(context, has_alarm, monkeypatch):
    template = synthesize(context)
    variables = function(template, Handler.CONTROLLER)["Environment"]["Variables"]
    settings = FunctionSettings.from_environment({name: text(value) for name, value in variables.items()})
    tasks = []
    monkeypatch.setattr(wiring, "Reconciler", lambda background_tasks, **_: tasks.extend(background_tasks))

    wiring.build(settings, SESSION)

    assert ("EtcdOutdated" in json.dumps(template)) is has_alarm
    assert ("etcd age" in [task.name for task in tasks]) is has_alarm


def test_synthesis_gives_the_age_of_the_release():
    assert re.search(r"etcd 3\.7\.4 is \d+ d old\..* knows no release after 20", notices(LISTED, "info"))


@pytest.mark.parametrize(("release", "days", "count"), [(LISTED, 1, 1), (UNLISTED, 1, 0), (UNLISTED, 60, 1)])
def test_synthesis_says_how_to_patch_only_if_there_may_be_a_newer_release(release, days, count, monkeypatch):
    today = datetime.combine(max(release_dates().values()), datetime.min.time(), UTC) + timedelta(days=days)
    monkeypatch.setattr("etcd_aws_cdk.checks.datetime", Mock(now=lambda _zone: today))

    assert notices(release, "info").count("To patch etcd, run `etcd-aws pin etcd`") == count


def test_the_construct_links_the_manual_because_it_may_have_no_settings_file():
    stack = cdk.Stack(make_app(), "Shop")
    EtcdCluster(stack, "orders", etcd_version="3.7.4")

    assert "To patch etcd, see docs/patching.md#upgrade-etcd" in notices_in(stack, "info")
    assert "etcd-aws pin" not in notices_in(stack, "info")


@pytest.mark.parametrize("context", [HTTPS, HTTPS | as_context(production=True)], ids=["defaults", "production"])
def test_the_usual_settings_cause_no_warning_that_fails_a_strict_deployment(context):
    assert notices(context, "warning") == ""
