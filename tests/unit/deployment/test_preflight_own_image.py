"""Which deployments of an own image the preflight check refuses, and of which it only warns."""

import itertools
from unittest.mock import MagicMock

import pytest
from botocore.exceptions import ClientError, ConnectTimeoutError

from etcd_aws_cluster.aws.account import Account
from etcd_aws_cluster.deployment import preflight

DENIED = ClientError({"Error": {"Code": "UnauthorizedOperation"}}, "Describe")
IMAGES = {
    "ami-fits": ("/dev/xvda", 20),
    "ami-ubuntu": ("/dev/sda1", 8),
    "ami-newer-ubuntu": ("/dev/sda1", 8),
    "ami-large": ("/dev/xvda", 21),
}
OFFICIAL = {"AccountId": "1", "Group": "etcd", "InstanceType": "t4g.small", "Size": "3", "Template": "official"}


def own(image, device="/dev/xvda", gib=20):
    root_volume = {"RootDevice": device, "RootVolumeGib": str(gib)}
    return OFFICIAL | {"Image": image, "Template": f"{image}{device}{gib}"} | root_volume


def describe_images(**request):
    (image_id,) = request["Filters"][0]["Values"]
    if image_id == "ami-unreadable":
        raise ConnectTimeoutError(endpoint_url="https://ec2")
    if image_id not in IMAGES:
        return {"Images": []}

    device, gib = IMAGES[image_id]
    mappings = [
        {"DeviceName": "/dev/sdb", "VirtualName": "ephemeral0"},
        {"DeviceName": "/dev/sdc", "Ebs": {"VolumeSize": 500}},
        {"DeviceName": device, "Ebs": {"VolumeSize": gib}},
    ]
    return {"Images": [{"Architecture": "arm64", "RootDeviceName": device, "BlockDeviceMappings": mappings}]}


@pytest.fixture
def aws(monkeypatch):
    """One client for all services, in an account where only the image can be wrong."""
    aws = MagicMock()
    aws.describe_images.side_effect = describe_images
    instance_type = {"ProcessorInfo": {"SupportedArchitectures": ["arm64"]}}
    aws.describe_instance_types.return_value = {"InstanceTypes": [instance_type]}
    for check in ("_check_zones", "_check_free_plan", "_check_vcpu_quota"):
        monkeypatch.setattr(Account, check, lambda _: ())
    monkeypatch.setattr(preflight, "shared_session", lambda: MagicMock(client=lambda *_, **__: aws))

    slept = []
    monkeypatch.setattr("time.sleep", slept.append)
    monkeypatch.setattr("time.monotonic", lambda: sum(slept))
    return aws


@pytest.fixture
def deploy(aws, monkeypatch):
    """Send a creation or an update to the handler, and return its response."""

    def deploy(new, old=None, *, status="UPDATE_IN_PROGRESS", size=3):
        response = {}
        monkeypatch.setattr("etcd_aws_cluster.aws.custom_resource.respond", lambda _, **given: response.update(given))
        aws.describe_stacks.return_value = {"Stacks": [{"StackStatus": status}]}
        aws.describe_auto_scaling_groups.return_value = {"AutoScalingGroups": [{"DesiredCapacity": size}]}

        event = {"RequestType": "Create", "LogicalResourceId": "a", "StackId": "stack", "ResourceProperties": new}
        if old:
            event |= {"RequestType": "Update", "OldResourceProperties": old}
        preflight.handle(event, None)
        return response

    return deploy


def outcome(response):
    if response["problem"]:
        return "refused"
    return "passes" if response["Warnings"] == "none" else "warns"


FITTING = {
    "official": OFFICIAL,
    "own": own("ami-fits"),
    "own device": own("ami-ubuntu", "/dev/sda1"),
    "own size": own("ami-large", gib=21),
}
OTHER_DEVICE = {"other device": own("ami-ubuntu"), "newer image with other device": own("ami-newer-ubuntu")}
MISMATCHED = OTHER_DEVICE | {"too large": own("ami-large")}
PERHAPS_MISMATCHED = {
    "deregistered": own("ami-gone"),
    "unreadable": own("ami-unreadable"),
    "without preflight": {"AccountId": "1", "Group": "etcd", "Template": "unchecked"},
}
CLUSTERS = FITTING | MISMATCHED | PERHAPS_MISMATCHED
running_or_stopped = pytest.mark.parametrize("size", [3, 0], ids=["running", "stopped"])


def outcomes(deploy, old_clusters, new_clusters, **state):
    """Return the updates from each old cluster to each new one, by their outcome."""
    updates = {}
    for old, new in itertools.product(old_clusters, new_clusters):
        response = deploy(CLUSTERS[new], CLUSTERS[old], **state)
        updates.setdefault(outcome(response), []).append(f"{old} -> {new}")
    return updates


@pytest.mark.parametrize(
    ("image", "remedy"),
    [
        ("ami-ubuntu", "Set etcd:root_device_name to /dev/sda1."),
        ("ami-large", "volume_gib is 20. Set it to at least 21"),
    ],
)
def test_a_first_deployment_with_a_mismatch_is_refused_with_its_remedy(deploy, image, remedy):
    assert remedy in deploy(own(image), status="CREATE_IN_PROGRESS")["problem"]


@pytest.mark.parametrize("cluster", FITTING)
def test_a_first_deployment_with_a_fitting_image_passes(deploy, cluster):
    assert outcome(deploy(FITTING[cluster], status="CREATE_IN_PROGRESS")) == "passes"


@running_or_stopped
def test_an_update_that_introduces_a_mismatch_is_refused(deploy, size):
    updates = outcomes(deploy, FITTING, MISMATCHED, size=size)
    assert updates.keys() == {"refused"}, updates


@running_or_stopped
def test_a_cluster_that_may_have_a_mismatch_already_gets_only_a_warning(deploy, size):
    updates = outcomes(deploy, MISMATCHED | PERHAPS_MISMATCHED, OTHER_DEVICE, size=size)
    assert updates.keys() == {"warns"}, updates


@running_or_stopped
def test_a_volume_that_is_too_small_is_refused_unless_it_may_be_deployed_already(deploy, size):
    """No instance could launch. A stopped cluster would show that only at its next start."""
    updates = outcomes(deploy, CLUSTERS, ["too large"], size=size)
    assert updates.keys() == {"refused", "warns"}
    assert updates["warns"] == ["too large -> too large", "without preflight -> too large"]


@running_or_stopped
def test_every_cluster_can_move_to_a_fitting_image(deploy, size):
    updates = outcomes(deploy, CLUSTERS, FITTING, size=size)
    assert updates.keys() == {"passes"}, updates


@running_or_stopped
def test_every_rollback_passes(deploy, size):
    updates = outcomes(deploy, CLUSTERS, CLUSTERS, size=size, status="UPDATE_ROLLBACK_IN_PROGRESS")
    assert "refused" not in updates


@pytest.mark.parametrize("call", ["describe_images", "describe_instance_types", "describe_stacks"])
def test_a_denied_lookup_only_warns(deploy, aws, call):
    getattr(aws, call).side_effect = DENIED

    if call != "describe_stacks":  # a creation is no rollback, so it does not need the stack's status
        assert outcome(deploy(own("ami-ubuntu"), status="CREATE_IN_PROGRESS")) == "warns"
    assert outcome(deploy(own("ami-ubuntu"), own("ami-fits"))) == "warns"
