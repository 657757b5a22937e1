"""The process that keeps CDK loaded has the same results as ``cdk synth``."""

import json
import os
from contextlib import closing
from pathlib import Path
from unittest.mock import Mock

import pytest

from lab import Lab
from lab.deployment import CdkDeployer
from lab.loopback_only import sealed
from lab.paths import LabError
from lab.settings import PRODUCTION
from lab.warm_cdk import Request, WarmCdk

STACK = "etcd-aws-cluster-etcd"
TIMEOUT_S = 600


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
    monkeypatch.delattr(CdkDeployer, "_synth_with_cli")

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


@pytest.fixture
def warm():
    with closing(WarmCdk()) as warm:
        yield warm


@pytest.fixture
def invalid_request(tmp_path):
    """The app refuses this request before it calls AWS."""
    log = str(tmp_path / "log")
    return Request(context={"etcd:size": "many"}, output=str(tmp_path), environment=sealed(os.environ), log=log)


def test_an_interrupted_synthesis_ends_the_process(warm, invalid_request, monkeypatch):
    exchange = Mock(side_effect=KeyboardInterrupt)
    monkeypatch.setattr("lab.warm_cdk._exchange", exchange)

    with pytest.raises(KeyboardInterrupt):
        warm.synth(invalid_request, TIMEOUT_S)

    process, _request = exchange.call_args.args
    assert process.poll() is not None


def with_cdk(request, source):
    """Return the request with this source in place of CDK's library."""
    Path(request["output"], "aws_cdk.py").write_text(source)
    return request | {"environment": request["environment"] | {"PYTHONPATH": request["output"]}}


def test_a_synthesis_that_hangs_fails(warm, invalid_request):
    with pytest.raises(LabError, match="timed out"):
        warm.synth(with_cdk(invalid_request, "import signal; signal.pause()"), 0.1)


def test_the_log_says_why_cdk_cannot_be_loaded(warm, invalid_request):
    with pytest.raises(LabError, match=invalid_request["log"]):
        warm.synth(with_cdk(invalid_request, "raise OSError('no node')"), TIMEOUT_S)

    assert "OSError: no node" in Path(invalid_request["log"]).read_text()


def test_a_process_that_has_died_between_two_syntheses_is_replaced(warm, invalid_request):
    process = warm._start(invalid_request)
    process.kill()
    process.wait()

    assert not warm.synth(invalid_request, TIMEOUT_S)
    assert "etcd:size: got 'many'" in Path(invalid_request["log"]).read_text()


def test_the_process_leaves_no_temporary_files(warm, invalid_request, tmp_path):
    temporary = tmp_path / "tmp"
    temporary.mkdir()
    invalid_request["environment"]["TMPDIR"] = str(temporary)

    warm.synth(invalid_request, TIMEOUT_S)
    warm.close()

    assert list(temporary.iterdir()) == []
