"""The agent's calls to AWS and to the metadata service, with both on loopback."""

import json

import pytest

from tests.fakes.fake_host_aws import (
    FakeAws,
    Scripted,
    form,
    groups_page,
    tags_error,
    tags_page,
)
from tests.support.agent_host import AgentHost
from tests.unit.agent.record_responses import LISTED, UNLISTED


def test_the_agent_reads_only_its_record_and_uses_the_instance_role_through_imdsv2(
    host: AgentHost, aws: FakeAws
) -> None:
    aws.ssm = [LISTED]
    host.run()

    ((headers, body),) = aws.posts()
    assert headers["x-amz-target"] == "AmazonSSM.GetParameter"
    assert json.loads(body)["Name"] == "/etcd-aws-cluster/etcd/record"
    assert "Credential=ROLEKEY/" in headers["authorization"]
    assert "/us-east-1/ssm/aws4_request" in headers["authorization"]
    gets = [headers for method, _, headers, _ in aws.requests if method == "GET"]
    assert gets
    assert all("x-aws-ec2-metadata-token" in headers for headers in gets)


def test_the_agent_never_falls_back_to_imdsv1(host: AgentHost, aws: FakeAws) -> None:
    aws.tokens = 0

    assert host.run() == 11
    assert not [path for path in aws.paths() if path.startswith("GET")]

    # Nor for credentials, which botocore reads.
    aws.tokens = 1
    assert host.run() == 13
    assert all("x-aws-ec2-metadata-token" in headers for method, _, headers, _ in aws.requests if method == "GET")


def test_a_role_that_arrives_late_is_found(host: AgentHost, aws: FakeAws) -> None:
    aws.ssm = [LISTED]
    aws.roleless = 3

    assert host.run() == 0
    assert aws.roleless == 0


def test_credentials_and_region_from_the_environment_take_precedence(host: AgentHost, aws: FakeAws) -> None:
    aws.ssm = [LISTED]
    host.env.update(AWS_ACCESS_KEY_ID="ENVKEY", AWS_SECRET_ACCESS_KEY="s", AWS_REGION="eu-west-1")

    assert host.run() == 0
    assert "Credential=ENVKEY/" in aws.posts()[0][0]["authorization"]
    assert "/eu-west-1/ssm/" in aws.posts()[0][0]["authorization"]


@pytest.mark.parametrize(
    ("document", "exit_code"),
    [
        ({"region": None}, 1),
        ({"region": "us east"}, 1),
        ({"instanceId": ""}, 2),
        ({"instanceId": 'i-1"'}, 2),
        ({"privateIp": "10.0.0"}, 3),
        ({"privateIp": None}, 3),
        (b"<html>401</html>", 11),
    ],
)
def test_each_invalid_field_of_the_identity_document_has_its_exit_code(
    host: AgentHost, aws: FakeAws, document: dict[str, str | None] | bytes, exit_code: int
) -> None:
    aws.raw_document = document if isinstance(document, bytes) else json.dumps({**aws.document, **document}).encode()

    assert host.run() == exit_code
    assert not host.peers_file.exists()


def test_a_proxy_finds_the_group_by_the_exact_name_tag(host: AgentHost, aws: FakeAws) -> None:
    tag = "etcd & friends"
    aws.tags = [
        groups_page([("asg-1", "Name", tag + " 2"), ("asg-2", "Role", tag)], "more"),
        groups_page([("asg-3", "Name", tag)]),
    ]
    aws.ssm = [UNLISTED]
    host.env.update(PROXY_ASG=tag, ASG_BY_TAG="true")

    assert host.run() == 0

    first, second, get_parameter = (body for _, body in aws.posts())
    assert form(first) == {
        "Action": "DescribeAutoScalingGroups",
        "Version": "2011-01-01",
        "Filters.member.1.Name": "tag:Name",
        "Filters.member.1.Values.member.1": tag,
    }
    assert form(second)["NextToken"] == "more"
    assert json.loads(get_parameter)["Name"] == "/etcd-aws-cluster/asg-3/record"


def test_a_proxy_that_may_only_describe_tags_is_denied_once(host: AgentHost, aws: FakeAws) -> None:
    aws.tags = [tags_error("AccessDenied", 403), tags_page([("asg-1", "Name", "etcd")])]
    aws.ssm = [UNLISTED]
    host.env.update(PROXY_ASG="etcd", ASG_BY_TAG="true")

    assert host.run("--watch", "60", ends_after_s=600) is None

    denied, *lookups = (form(body) for _, body in aws.posts() if body.startswith("Action="))
    assert denied["Action"] == "DescribeAutoScalingGroups"
    assert len(lookups) > 1
    for lookup in lookups:
        assert lookup == {
            "Action": "DescribeTags",
            "Version": "2011-01-01",
            "Filters.member.1.Name": "key",
            "Filters.member.1.Values.member.1": "Name",
            "Filters.member.2.Name": "value",
            "Filters.member.2.Values.member.1": "etcd",
        }
    assert host.peers_variables()["ETCD_PROXY"] == "on"


@pytest.mark.parametrize(
    "tags",
    [[], [("asg-1", "Name", "etcd"), ("asg-2", "Name", "etcd")]],
)
def test_the_name_tag_must_match_exactly_one_group(
    host: AgentHost, aws: FakeAws, tags: list[tuple[str, str, str]]
) -> None:
    # A failure says nothing about the group.
    aws.tags = [
        tags_error("Throttling", 400),
        *[tags_error("AccessDenied", 403)] * 2,
        Scripted(502, b""),
        groups_page(tags),
    ]
    host.env.update(PROXY_ASG="etcd", ASG_BY_TAG="1")

    assert host.run() == 4
