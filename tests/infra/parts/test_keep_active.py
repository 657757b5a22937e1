"""The daily invocation that keeps the functions in the VPC ready.

Also tests lambda_src/etcd_aws_cluster/runtime/keep_active.py.
"""

import importlib
import json
import re
from unittest.mock import Mock

import pytest

from etcd_aws_cluster.api.handlers import KEEP_ACTIVE_REQUEST, Handler
from tests.infra.readiness import CONTEXTS, FUNCTION, logical_id
from tests.support.templates import SOMEWHERE, properties_of, synthesize

MINUTES = {"minute": 1, "hour": 60, "day": 1440}


@pytest.fixture(scope="module", params=CONTEXTS)
def template(request):
    return synthesize(CONTEXTS[request.param], env=SOMEWHERE)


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
