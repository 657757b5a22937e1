"""The process that keeps CDK loaded has the same results as ``cdk synth``."""

import json

import pytest

from lab import Lab
from lab.deployment import Deployment
from lab.paths import LabError
from lab.settings import PRODUCTION

STACK = "etcd-aws-cluster-etcd"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with Lab(tmp_path_factory.mktemp("lab"), simulated_hosts=False) as lab:
        yield lab


def deployed_parts(assembly):
    """Return the template, the assets, and what the manifest says of the stack."""
    template = json.loads((assembly / f"{STACK}.template.json").read_text())
    assets = json.loads((assembly / f"{STACK}.assets.json").read_text())
    manifest = json.loads((assembly / "manifest.json").read_text())
    return template, assets, manifest["artifacts"][STACK]


def test_the_output_is_the_same_as_with_the_cli_also_after_another_synthesis(lab, monkeypatch):
    from_cli = lab.synthesize(PRODUCTION, cdk_cli=True)
    monkeypatch.delattr(Deployment, "_synth_with_cli")

    lab.synthesize({"etcd:size": "1", "etcd:tags": "team=other"})
    from_warm_process = lab.synthesize(PRODUCTION)

    assert from_warm_process != from_cli
    assert deployed_parts(from_warm_process) == deployed_parts(from_cli)


def test_an_invalid_setting_is_reported(lab):
    with pytest.raises(LabError, match="etcd:size"):
        lab.synthesize({"etcd:size": "many"})


def test_an_error_annotation_fails_the_synthesis(lab):
    failing = {"Type": "AWS::AutoScaling::AutoScalingGroup", "Properties": {"PlacementGroup": "not simulated"}}
    cloudformation = lab.client("cloudformation")
    cloudformation.create_stack(
        StackName="etcd-aws-cluster-failed",
        TemplateBody=json.dumps({"Resources": {"Group": failing}}),
        EnableTerminationProtection=True,
    )

    def has_failed():
        (stack,) = cloudformation.describe_stacks(StackName="etcd-aws-cluster-failed")["Stacks"]
        return stack["StackStatus"] == "ROLLBACK_COMPLETE"

    lab.wait_for(has_failed, 120, "the creation to fail")

    with pytest.raises(LabError, match="its deletion protection keeps CDK from trying again"):
        lab.synthesize(PRODUCTION | {"etcd:cluster_name": "failed"})
