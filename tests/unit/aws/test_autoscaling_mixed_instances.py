"""A failing instance refresh is cancelled wherever the group or the refresh names its launch template.

The lab has no mixed instances policy. The responses follow the example of DescribeAutoScalingGroups in
https://docs.aws.amazon.com/autoscaling/ec2/userguide/ec2-auto-scaling-mixed-instances-groups-instance-weighting.html:
the group has no ``LaunchTemplate`` of its own, and each instance has one with the number of its version.
"""

from datetime import UTC, datetime, timedelta

import pytest
from botocore.validate import validate_parameters

from etcd_aws_cluster.aws.autoscaling import AutoScalingInstanceGroup
from etcd_aws_cluster.core.facts.model import Result, Transition
from tests.fakes.fake_group import HOOKS
from tests.fakes.fake_session import FakeSession

REFRESH_STARTED = datetime(2026, 1, 1, tzinfo=UTC)


def template(version, template_id="lt-1"):
    specification = {"LaunchTemplateId": template_id, "LaunchTemplateName": "members"}
    if version:
        specification["Version"] = version
    return specification


def plain(specification):
    return {"LaunchTemplate": specification}


def mixed(specification, **override):
    overrides = [{"InstanceType": "m5.large"}, {"InstanceType": "m7g.large", **override}]
    launch_template = {"LaunchTemplateSpecification": specification, "Overrides": overrides}
    return {"MixedInstancesPolicy": {"LaunchTemplate": launch_template}}


def overridden(specification):
    return mixed(template("1", "lt-base"), LaunchTemplateSpecification=specification)


def instance(instance_id, state, version):
    return {
        "InstanceId": instance_id,
        "AvailabilityZone": "eu-west-1a",
        "LifecycleState": state,
        "HealthStatus": "Healthy",
        "LaunchTemplate": template(version),
        "ProtectedFromScaleIn": False,
    }


def is_cancelled(configuration, *, is_named_by_refresh, launched_at=REFRESH_STARTED):
    """Let an instance of version 2 fail to join a group of version 1, while a refresh rolls out this configuration."""
    group = {
        "AutoScalingGroupName": "etcd",
        "MinSize": 1,
        "MaxSize": 2,
        "DesiredCapacity": 1,
        "DefaultCooldown": 300,
        "AvailabilityZones": ["eu-west-1a"],
        "HealthCheckType": "EC2",
        "CreatedTime": REFRESH_STARTED,
        "Instances": [instance("i-old", "InService", "1"), instance("i-new", "Pending:Wait", "2")],
    }
    refresh = {"Status": "InProgress", "StartTime": REFRESH_STARTED}
    if is_named_by_refresh:
        group |= mixed(template("1"))
        refresh["DesiredConfiguration"] = configuration
    else:
        group |= configuration

    responses = {
        "DescribeAutoScalingGroups": {"AutoScalingGroups": [group]},
        "DescribeInstanceRefreshes": {"InstanceRefreshes": [refresh]},
        "DescribeInstances": {"Reservations": [{"Instances": [{"InstanceId": "i-new", "LaunchTime": launched_at}]}]},
        "CancelInstanceRefresh": {},
        "CompleteLifecycleAction": {},
    }
    operations = []

    def respond(model, _request):
        operations.append(model.name)
        validate_parameters(responses[model.name], model.output_shape)
        return responses[model.name]

    session = FakeSession(respond)
    adapter = AutoScalingInstanceGroup(
        autoscaling=session.client("autoscaling"), ec2=session.client("ec2"), name="etcd", hook_names=HOOKS
    )
    adapter.complete("i-new", Transition.LAUNCHING, Result.ABANDON, has_failed_to_join=True)
    return "CancelInstanceRefresh" in operations


@pytest.mark.parametrize("is_named_by_refresh", [False, True])
@pytest.mark.parametrize("configure", [plain, mixed, overridden])
def test_a_refresh_is_cancelled_only_if_the_failed_instance_has_one_of_its_templates(configure, is_named_by_refresh):
    def cancels(specification, **launch):
        return is_cancelled(configure(specification), is_named_by_refresh=is_named_by_refresh, **launch)

    assert cancels(template("2"))
    assert not cancels(template("3"))
    assert not cancels(template("2", "lt-other"))

    for alias in ("$Latest", "$Default", None):
        assert cancels(template(alias))
        assert not cancels(template(alias), launched_at=REFRESH_STARTED - timedelta(minutes=1))
        assert not cancels(template(alias, "lt-other"))
