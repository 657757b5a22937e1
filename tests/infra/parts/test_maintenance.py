"""The maintenance window."""

import json

import aws_cdk as cdk
import pytest
from aws_cdk import assertions

from etcd_aws.commands.template.bucket import Place
from etcd_aws.commands.template.lookups import Lookups
from etcd_aws.commands.template.synth import synthesize as plain_template
from etcd_aws.settings_file import PLACEHOLDER_VPC, SettingsFile
from etcd_aws_cdk import EtcdCluster
from etcd_aws_cdk.settings.model import Settings, SettingsError
from etcd_aws_cdk.settings.rules import read_settings
from tests.fakes.fake_session import ScriptedSession
from tests.infra.permissions import ACCOUNT, REGION
from tests.support.templates import (
    ATTACHED,
    HTTPS,
    UNBUNDLED,
    check_with_cdk_nag,
    lint,
    needed_by,
    of_type,
    only,
    synthesize,
    text,
)

WINDOW = {"etcd:maintenance_window": "Sun 03:00 Europe/Berlin"}


def test_only_the_schedule_may_update_the_stack_and_a_new_image_replaces_the_launch_template(tmp_path):
    template = check_with_cdk_nag(HTTPS | WINDOW)
    lint(template, tmp_path)
    schedule = only(template, "AWS::Scheduler::Schedule")
    (image,) = (name for name in template["Parameters"] if name.startswith("EtcdImage"))
    assert image != "EtcdImageAmazonLinux2023Arm64", "a deployed stack would keep that parameter's kernel 6.1"
    assert (schedule["ScheduleExpression"], schedule["ScheduleExpressionTimezone"]) == (
        "cron(0 3 ? * SUN *)",
        "Europe/Berlin",
    )
    request = json.loads(text(schedule["Target"]["Input"]))
    assert request["UsePreviousTemplate"] is True
    assert request["Parameters"] == [{"ParameterKey": image, "UsePreviousValue": True}]
    assert text(only(template, "AWS::EC2::LaunchTemplate")["LaunchTemplateName"]).endswith(f"<{image}>")

    (policy,) = (each for each in template["Resources"].values() if "cloudformation:UpdateStack" in json.dumps(each))
    (statement,) = policy["Properties"]["PolicyDocument"]["Statement"]
    (role,) = (each["Ref"] for each in policy["Properties"]["Roles"])
    (trust,) = template["Resources"][role]["Properties"]["AssumeRolePolicyDocument"]["Statement"]
    assert statement["Resource"] == {"Ref": "AWS::StackId"}
    assert schedule["Target"]["RoleArn"] == {"Fn::GetAtt": [role, "Arn"]}
    assert trust["Principal"] == {"Service": "scheduler.amazonaws.com"}
    assert text(trust["Condition"]["StringEquals"]["aws:SourceArn"]).startswith("<MaintenanceGroup")

    (guard,) = of_type(template, "Custom::EtcdGuard")
    assert needed_by(template, guard) >= of_type(template, "Custom::EtcdServiceRole").keys() != set()


def test_without_the_setting_there_is_no_window_but_a_snapshot_before_a_new_image():
    template = synthesize({"etcd:ami_id": "ami-0123456789abcdef0", "etcd:image_alarm_days": 0})
    assert not of_type(template, "AWS::Scheduler::Schedule")
    assert "Outdated" not in json.dumps(template)
    assert "ami-0123456789abcdef0" in [
        each["Properties"].get("image") for each in of_type(template, "Custom::EtcdSnapshot").values()
    ]
    assert all(each["Description"] for each in template["Outputs"].values())


def test_the_window_of_a_plain_template_keeps_all_its_parameters(tmp_path):
    settings = Settings(vpc_id=PLACEHOLDER_VPC, maintenance_window="Sun 3:00")
    place, lookups = Place(ACCOUNT, REGION, "files"), Lookups(ScriptedSession(), settings, {}, {})
    template = plain_template(SettingsFile(settings, UNBUNDLED), place, lookups, tmp_path).template
    request = json.loads(text(only(template, "AWS::Scheduler::Schedule")["Target"]["Input"]))
    assert {each["ParameterKey"] for each in request["Parameters"]} == template["Parameters"].keys() > {"VpcId"}


@pytest.mark.parametrize(
    ("context", "reason"),
    [
        ({"etcd:ami_id": "ami-0123456789abcdef0"}, "pins the image"),
        ({"etcd:backup_interval_min": 0}, "backup_interval_min is 0"),
        (ATTACHED, "etcd:attach"),
        ({"etcd:working_hours": "Mon-Fri 0:30-19:00 Europe/Berlin"}, "a stopped cluster is not patched"),
        ({"etcd:working_hours": "1:00-4:00 Europe/Berlin"}, "a stopped cluster is not patched"),
        ({"etcd:working_hours": "1:00-19:00 UTC"}, "the same time zone"),
    ],
)
def test_a_window_that_cannot_work_is_refused(context, reason):
    with pytest.raises(SettingsError, match=f"maintenance_window: .*{reason}"):
        read_settings(WINDOW | context)
    assert read_settings(WINDOW | {"etcd:working_hours": "Sat 22:00-06:00 Europe/Berlin"})


def test_a_window_is_refused_in_a_stack_with_other_parameters(stack):
    EtcdCluster(stack, "Orders", maintenance_window="Sun 3:00")
    cdk.CfnParameter(stack, "Release")
    with pytest.raises(RuntimeError, match="stack parameters: Shop/Release"):
        assertions.Template.from_stack(stack)
