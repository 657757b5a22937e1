"""What ``refresh`` does about the bash container in an attached group's user data.

Also tests etcd_aws/commands/refresh.py and infra/etcd_aws_cdk/attach/launch_sources.py.
"""

import json
import shlex
import sys

import pytest
from botocore.exceptions import EndpointConnectionError

from tests.fakes.fake_session import aws_error
from tests.support import cloud_configs
from tests.support.launch_templates import encoded, launches_by_version, mixed_policy

CONTAINER = "docker run monsantoco/etcd-aws-cluster\n"
AGENT = "python3 etcd-aws-agent.pyz\n"
QUESTION = "<the question>"


@pytest.fixture
def attached(cluster, monkeypatch):
    """An attached group with version 3 of the launch template lt-1, whose operator confirms the refresh."""

    def confirm(_question):
        sys.stdout.write(QUESTION)
        return "yes"

    monkeypatch.setattr("builtins.input", confirm)
    cluster.group_tags = []
    launch_from(cluster, LaunchTemplate={"LaunchTemplateId": "lt-1", "Version": "3"})
    return cluster


def launch_from(cluster, **fields):
    """Replace the launch template in the group's description with these fields."""

    def describe(**request):
        (group,) = type(cluster).describe_auto_scaling_groups(cluster, **request)["AutoScalingGroups"]
        other_fields = {key: value for key, value in group.items() if key != "LaunchTemplate"}
        return {"AutoScalingGroups": [other_fields | fields]}

    cluster.describe_auto_scaling_groups = describe


def set_user_data(cluster, user_data_by_version):
    cluster.describe_launch_template_versions = lambda **request: launches_by_version(user_data_by_version)(request)


def refresh_count(cluster):
    return len(cluster.describe_instance_refreshes(AutoScalingGroupName="etcd")["InstanceRefreshes"])


def refusal(cluster, line="refresh etcd"):
    """Run a refresh that must be refused before the question, and return its output."""
    exit_code, output = cluster.run(line)
    assert (exit_code, refresh_count(cluster)) == (2, 0)
    assert "runs the bash container and has no agent" in output
    assert QUESTION not in output
    return output


def output_before_question(cluster):
    """Run a refresh that must succeed, and return what it prints before its question."""
    exit_code, output = cluster.run("refresh etcd")
    assert (exit_code, refresh_count(cluster)) == (0, 1)
    return output[: output.index(QUESTION)]


@pytest.mark.parametrize("line", ["refresh etcd", "refresh etcd --yes"])
@pytest.mark.parametrize("user_data", [CONTAINER, f"{CONTAINER}# {AGENT}"])
def test_the_container_without_the_agent_is_refused(attached, line, user_data):
    set_user_data(attached, {"lt-1:3": user_data})

    assert "etcd-aws check-group etcd --agent-lines" in refusal(attached, line)


def test_the_refusal_has_the_aws_command_for_the_same_refresh(attached):
    set_user_data(attached, {"lt-1:3": CONTAINER})
    command = shlex.split(refusal(attached).partition("To refresh anyway: ")[2])

    assert command[:5] == ["aws", "autoscaling", "start-instance-refresh", "--auto-scaling-group-name", "etcd"]
    preferences = json.loads(command[command.index("--preferences") + 1])
    assert preferences == {"MinHealthyPercentage": 100, "MaxHealthyPercentage": 100, "SkipMatching": False}


@pytest.mark.parametrize("user_data", [AGENT, f"# {CONTAINER}{AGENT}"], ids=["agent", "comment"])
def test_the_agent_without_the_container_gets_no_warning(attached, user_data):
    set_user_data(attached, {"lt-1:3": user_data})

    assert "Warning" not in output_before_question(attached)


@pytest.mark.parametrize("user_data", ["", "etcd --discovery $URL", "docker run example/renamed-fork"])
def test_user_data_with_neither_the_agent_nor_the_container_gets_a_warning(attached, user_data):
    set_user_data(attached, {"lt-1:3": user_data})

    assert "does not contain the agent" in output_before_question(attached)


def test_the_container_beside_the_agent_gets_a_warning(attached):
    set_user_data(attached, {"lt-1:3": CONTAINER + AGENT})

    assert "also seems to run the bash container" in output_before_question(attached)


@pytest.mark.parametrize("shape", cloud_configs.WITH_CONTAINER)
def test_a_converted_cloud_config_gets_no_warning(attached, shape):
    set_user_data(attached, {"lt-1:3": cloud_configs.converted(cloud_configs.WITH_CONTAINER[shape])})

    assert "Warning" not in output_before_question(attached)


@pytest.mark.parametrize(
    ("edit", "warning"),
    [
        (cloud_configs.remove_container, "also seems to run the bash container"),
        (cloud_configs.remove_old_drop_in, "has EnvironmentFile=/etc/sysconfig/etcd-peers for etcd2.service"),
        (cloud_configs.start_etcd, "gives etcd2.service `command: stop`"),
    ],
)
def test_each_forgotten_edit_of_a_cloud_config_gets_its_warning(attached, edit, warning):
    config = cloud_configs.converted(cloud_configs.WITH_CONTAINER["drop-ins-stop"], forget=edit)
    set_user_data(attached, {"lt-1:3": config})

    output = output_before_question(attached)

    assert warning in output
    assert output.count("Warning") == 1


@pytest.mark.parametrize(
    ("response", "cause"),
    [
        ({"LaunchTemplateVersions": [{"LaunchTemplateData": {"UserData": encoded("\0")}}]}, "neither text nor gzip"),
        ({"LaunchTemplateVersions": []}, "was not found"),
        (aws_error("UnauthorizedOperation", 403), "UnauthorizedOperation"),
        (EndpointConnectionError(endpoint_url="ec2"), "Could not connect"),
    ],
)
def test_unreadable_user_data_gets_a_warning(attached, response, cause):
    def describe(**_request):
        if isinstance(response, Exception):
            raise response
        return response

    attached.describe_launch_template_versions = describe

    output = output_before_question(attached)

    assert "Warning: cannot read the user data" in output
    assert cause in output


@pytest.mark.parametrize(("version", "requested"), [("1", "1"), ("$Latest", "$Latest"), ("", "$Default")])
def test_the_version_that_the_group_uses_is_read_and_named(attached, version, requested):
    launch_from(attached, LaunchTemplate={"LaunchTemplateId": "lt-1", "Version": version})
    set_user_data(attached, {f"lt-1:{requested}": CONTAINER})

    assert f"(launch template lt-1, version {requested})" in refusal(attached)


@pytest.mark.parametrize("overrides", [(), (None,), ("lt-2", None)])
def test_the_template_of_a_mixed_instances_policy_is_read(attached, overrides):
    launch_from(attached, MixedInstancesPolicy=mixed_policy(*overrides))
    set_user_data(attached, {"lt-1:3": CONTAINER, "lt-2:$Default": AGENT})

    assert "lt-1" in refusal(attached)


def test_the_template_of_an_override_is_read(attached):
    launch_from(attached, MixedInstancesPolicy=mixed_policy(None, "lt-2"))
    set_user_data(attached, {"lt-1:3": AGENT, "lt-2:$Default": CONTAINER})

    assert "lt-2" in refusal(attached)


def test_a_template_that_every_override_replaces_does_not_count(attached):
    launch_from(attached, MixedInstancesPolicy=mixed_policy("lt-2"))
    set_user_data(attached, {"lt-1:3": CONTAINER, "lt-2:$Default": AGENT})

    assert "Warning" not in output_before_question(attached)


def test_a_launch_configuration_is_read(attached):
    launch_from(attached, LaunchConfigurationName="old")
    configuration = {"UserData": encoded(CONTAINER)}
    attached.describe_launch_configurations = lambda **_: {"LaunchConfigurations": [configuration]}

    assert "(launch configuration old)" in refusal(attached)


def test_the_user_data_of_the_stacks_own_group_is_not_read(cluster):
    cluster.describe_launch_template_versions = lambda **_: pytest.fail("the user data was read")

    exit_code, output = cluster.run("refresh etcd --yes")

    assert exit_code == 0
    assert "Warning" not in output
