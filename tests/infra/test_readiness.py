"""Functions and their permissions are ready when they are needed."""

import importlib
import json
import re
from unittest.mock import Mock

import pytest
from aws_cdk import assertions

from etcd_aws_cdk.parts.preflight import ACCOUNT_CHECK
from etcd_aws_cdk.settings.recommended import MEMBERSHIP_ONLY
from etcd_aws_cluster.api.handlers import KEEP_ACTIVE_REQUEST, Handler
from tests.support.templates import ATTACHED, GROUP, HTTPS, SOMEWHERE, make_stack, needed_by, of_type

FUNCTION = "AWS::Lambda::Function"
MINUTES = {"minute": 1, "hour": 60, "day": 1440}
CONTEXTS = {
    "everything": HTTPS
    | {
        "etcd:backup_interval_min": 1440,
        "etcd:continuous_backup": True,
        "etcd:dns_zone_name": "etcd.internal",
        "etcd:kms_key": "arn:aws:kms:eu-west-1:111122223333:key/11111111-2222-3333-4444-555555555555",
        "etcd:clients": [{"role": "Shop", "user": "shop", "read": ["/shop/"], "secret": True}],
    },
    "attached": ATTACHED | HTTPS | {"etcd:members_role_name": "etcd-host"},
    "membership only": ATTACHED | {f"etcd:{key}": value for key, value in MEMBERSHIP_ONLY.items()},
}


@pytest.fixture(scope="module", params=CONTEXTS)
def template(request):
    return assertions.Template.from_stack(make_stack(CONTEXTS[request.param], env=SOMEWHERE)).to_json()


def properties_of(template, resource_type):
    return {name: body["Properties"] for name, body in of_type(template, resource_type).items()}


def logical_id(arn):
    return arn["Fn::GetAtt"][0]


def policies_of(template, role):
    policies = properties_of(template, "AWS::IAM::Policy") | properties_of(template, "AWS::IAM::ManagedPolicy")
    return {name for name, policy in policies.items() if {"Ref": role} in policy.get("Roles", ())}


def daily_targets(template):
    """Return the targets of all rules that fire at least once a day."""
    targets = []
    for rule in properties_of(template, "AWS::Events::Rule").values():
        rate = re.fullmatch(r"rate\((\d+) (\w+?)s?\)", rule.get("ScheduleExpression", ""))
        if rate and int(rate[1]) * MINUTES[rate[2]] <= MINUTES["day"]:
            targets += rule["Targets"]
    return targets


def keep_active_handlers(template):
    functions = properties_of(template, FUNCTION)
    targets = [
        target for target in daily_targets(template) if json.loads(target.get("Input", "0")) == KEEP_ACTIVE_REQUEST
    ]
    return [functions[logical_id(target["Arn"])]["Handler"] for target in targets]


def test_each_function_in_the_vpc_is_invoked_daily(template):
    invoked = {logical_id(target["Arn"]) for target in daily_targets(template)}
    for mapping in properties_of(template, "AWS::Lambda::EventSourceMapping").values():
        if logical_id(mapping["EventSourceArn"]) in invoked:
            invoked.add(mapping["FunctionName"]["Ref"])

    in_vpc = {name for name, function in properties_of(template, FUNCTION).items() if "VpcConfig" in function}
    assert in_vpc
    assert in_vpc <= invoked


def test_the_daily_invocation_does_nothing(template, monkeypatch):
    monkeypatch.setattr("botocore.client.BaseClient._make_api_call", Mock(side_effect=AssertionError("called AWS")))
    handlers = keep_active_handlers(template)
    assert 0 < len(handlers) <= 5, "AWS's limit for the targets of a rule"

    for handler in handlers:
        module, _, name = handler.rpartition(".")
        assert getattr(importlib.import_module(module), name)(KEEP_ACTIVE_REQUEST, None) is None


def test_the_daily_invocation_reaches_only_functions_whose_earlier_releases_change_nothing_for_it(template):
    assert set(keep_active_handlers(template)) <= {Handler.STATUS, Handler.REPAIR, Handler.GUARD, Handler.EGRESS_CHECK}


def test_no_function_starts_before_its_role_has_all_policies(template):
    """A process that has started before a policy was added can stay denied for minutes."""
    late_policies = {}
    for name, function in properties_of(template, FUNCTION).items():
        late_policies[name] = policies_of(template, logical_id(function["Role"])) - needed_by(template, name)

    assert {name: policies for name, policies in late_policies.items() if policies} == {}


def test_no_instance_launches_before_its_role_has_all_policies(template):
    groups = of_type(template, GROUP)
    profiles = properties_of(template, "AWS::IAM::InstanceProfile").values()
    for group, profile in zip(groups, profiles, strict=True):
        (role,) = profile["Roles"]
        assert policies_of(template, role["Ref"]) <= needed_by(template, group)


def test_the_policies_of_custom_resources_take_effect_during_the_account_check(template):
    (account_check,) = of_type(template, ACCOUNT_CHECK)
    functions = properties_of(template, FUNCTION)
    tokens = [body.get("Properties", {}).get("ServiceToken") for body in template["Resources"].values()]

    for function in (functions[logical_id(token)] for token in tokens if token):
        if "VpcConfig" in function:
            continue  # Lambda takes minutes to create its network interfaces
        if function["Handler"] == Handler.DNS_CLEANUP:
            continue  # its policy names the zone, which is created later, so the function retries
        for policy in policies_of(template, logical_id(function["Role"])):
            assert account_check not in needed_by(template, policy), policy
