"""The whole template: determinism, cdk-nag, cfn-lint, handlers and physical names.

Also tests infra/etcd_aws_cdk/support/nag.py and lambda_src/etcd_aws_cluster/deployment/way_out.py.
"""

import importlib
import inspect
from annotationlib import Format
from pathlib import Path
from typing import Any

import pytest
from aws_cdk import assertions

from etcd_aws_cdk.parts.archives import ARCHIVES
from etcd_aws_cdk.parts.guard import DELETION, GUARD
from etcd_aws_cdk.parts.preflight import ACCOUNT_CHECK, PREFLIGHT
from etcd_aws_cluster.api.handlers import Handler
from lab.settings import PRODUCTION
from tests.support.templates import ATTACHED, ENDPOINTS, HTTPS, SOMEWHERE, check_with_cdk_nag, lint, make_stack, of_type

Template = dict[str, Any]


def test_the_same_settings_give_the_same_template(template: Template) -> None:
    assert assertions.Template.from_stack(make_stack()).to_json() == template


SECRET = "arn:aws:secretsmanager:eu-west-1:111122223333:secret"
CONTEXTS: dict[str, dict[str, Any]] = {
    "http": {"etcd:alarm_email": "on-call@example.com", "etcd:function_runtime": "python3.14"},
    "https": {
        **ENDPOINTS,
        **HTTPS,
        "etcd:dns_zone_name": "example.internal",
        "etcd:client_roles": "apps/orders-app:orders,patroni",
        "etcd:etcd_user_secret_arn": f"{SECRET}:user-AbCdEf",
        "etcd:session_manager": True,
        "etcd:member_logs": True,
        "etcd:continuous_backup": True,
        "etcd:volume_kms_key": "arn:aws:kms:eu-west-1:111122223333:key/01234567-89ab-cdef-0123-456789abcdef",
    },
    "your own CA": {
        **HTTPS,
        "etcd:pki": "own",
        "etcd:controller_tls_source": "ssm:/tls/controller",
        "etcd:host_tls_source": f"{SECRET}:tls/{{instance_id}}",
    },
    "attached": {**ATTACHED, "etcd:create_client_security_group": True},
    "recommended": {**HTTPS, "etcd:dns_zone_name": "etcd.internal", **PRODUCTION},
}


@pytest.mark.parametrize("context", CONTEXTS.values(), ids=CONTEXTS)
def test_cdk_nag_and_cfn_lint_find_nothing(context: dict[str, Any], tmp_path: Path) -> None:
    env = SOMEWHERE if "etcd:attach" in context else None
    lint(check_with_cdk_nag(context, env=env), tmp_path)


def test_cfn_lint_finds_an_unknown_property(tmp_path: Path) -> None:
    with pytest.raises(AssertionError, match="E3002"):
        lint({"Resources": {"Queue": {"Type": "AWS::SQS::Queue", "Properties": {"Colour": "red"}}}}, tmp_path)


def test_the_stack_has_a_function_for_each_handler(template_with_names: Template) -> None:
    functions = [each for each in template_with_names["Resources"].values() if each["Type"] == "AWS::Lambda::Function"]
    # tests/infra/support/test_encryption.py has the check of etcd:kms_key.
    assert sorted(each["Properties"]["Handler"] for each in functions) == sorted(set(Handler) - {Handler.KEY_CHECK})


@pytest.mark.parametrize("handler", Handler)
def test_each_handler_exists_and_accepts_event_and_context(handler: str) -> None:
    module, _, name = handler.rpartition(".")
    function = getattr(importlib.import_module(module), name)
    assert len(inspect.signature(function, annotation_format=Format.FORWARDREF).parameters) == 2


def test_only_the_group_has_a_physical_name(
    template: Template,
) -> None:
    types = {body["Type"] for body in template["Resources"].values()}
    assert {kind for kind in types if kind.startswith(("Custom::", "AWS::CloudFormation::"))} == {
        GUARD,
        DELETION,
        PREFLIGHT,
        ACCOUNT_CHECK,
        ARCHIVES,
        "Custom::EtcdSnapshot",
    }
    named = [
        name
        for name, body in template["Resources"].items()
        for key in body["Properties"]
        if key
        in (
            "QueueName",
            "FunctionName",
            "RoleName",
            "LogGroupName",
            "AlarmName",
            "DashboardName",
            "AutoScalingGroupName",
        )
        if isinstance(body["Properties"][key], str)
    ]
    called = ("Backups", "Repair", "Status")  # by etcd-aws
    functions = [name for name in of_type(template, "AWS::Lambda::Function") if name.startswith(called)]
    assert named == functions + list(of_type(template, "AWS::AutoScaling::AutoScalingGroup"))
