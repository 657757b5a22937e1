"""A patch changes nothing for which ``cdk deploy`` asks for an approval, which would fail without a terminal."""

import re

import pytest

from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED
from etcd_aws_cdk.settings.recommended import as_context
from tests.support.release_server import made_up_checksums
from tests.support.templates import HTTPS, LAUNCH_TEMPLATE, SOMEWHERE, only, properties_of, synthesize

NEWER = f"{RECOMMENDED}.100"
PATCHES = {
    "release": {"etcd:etcd_version": NEWER, "etcd:etcd_sha256": made_up_checksums(NEWER)},
    "image": {"etcd:ami_id": "ami-22222222222222222"},
}
CONTROLS_ACCESS = re.compile("::IAM::|Policy|Permission|SecurityGroup|VPCEndpoint|::KMS::")


def access_controls(template):
    types = {resource["Type"] for resource in template["Resources"].values()}
    return {name: properties_of(template, name) for name in types if CONTROLS_ACCESS.search(name)}


@pytest.mark.parametrize("patch", PATCHES)
@pytest.mark.parametrize("egress", ["nat", "endpoints"])
def test_a_patch_changes_no_policy_and_no_security_group(egress, patch):
    settings = HTTPS | as_context(production=True) | {"etcd:egress": egress, "etcd:ami_id": "ami-11111111111111111"}

    before = synthesize(settings, env=SOMEWHERE)
    after = synthesize(settings | PATCHES[patch], env=SOMEWHERE)

    assert only(after, LAUNCH_TEMPLATE) != only(before, LAUNCH_TEMPLATE)
    assert {"AWS::IAM::Policy", "AWS::EC2::SecurityGroup"} <= access_controls(before).keys()
    assert access_controls(after) == access_controls(before)


def test_a_patch_from_a_mirror_in_s3_needs_the_approval_that_pin_announces():
    settings = {"etcd:etcd_version": RECOMMENDED, "etcd:etcd_url": "s3://mirror/etcd-{version}-{architecture}.tar.gz"}

    assert access_controls(synthesize(settings | PATCHES["release"])) != access_controls(synthesize(settings))
