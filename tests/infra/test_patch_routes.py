"""On each route, the step that ``etcd-aws pin`` prints leads to a template with the new release."""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from etcd_aws.__main__ import main
from etcd_aws.commands.template import synth
from etcd_aws.release_page import SERVER_VARIABLE
from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED, TESTED
from lab.paths import ROOT
from tests.fakes.fake_session import PLACE, FakeSession, aws_error
from tests.support.release_server import made_up_checksums, release_server
from tests.support.templates import LAUNCH_TEMPLATE, UNBUNDLED, only

OLD = TESTED[RECOMMENDED]
NEW = f"{RECOMMENDED}.100"


@pytest.fixture
def pin(tmp_path, monkeypatch, capsys):
    """Run the command in an empty folder, and return its next step."""

    def run(*options):
        assert main(["pin", "orders", *options]) == 0
        return re.search(r"^Next.*?: (.*)", capsys.readouterr().out, re.MULTILINE)[1]

    monkeypatch.chdir(tmp_path)
    with release_server() as github:
        github.publish(NEW)
        monkeypatch.setenv(SERVER_VARIABLE, github.url)
        yield run


def template_of_app(app, **more_context):
    """Run an app as ``cdk deploy`` does in the current folder, and return its only template."""
    context = json.loads(Path("cdk.json").read_bytes())["context"] | more_context | UNBUNDLED
    variables = {"CDK_CONTEXT_JSON": json.dumps(context), "CDK_OUTDIR": "cdk.out", "CDK_DEFAULT_ACCOUNT": ""}
    subprocess.run([sys.executable, app], env=os.environ | variables, check=True)

    (path,) = Path("cdk.out").glob("*.template.json")
    template = json.loads(path.read_bytes())
    shutil.rmtree("cdk.out")
    return template


def installs_new_release(template):
    launch_template = json.dumps(only(template, LAUNCH_TEMPLATE))
    return any(checksum in launch_template for checksum in made_up_checksums(NEW).values())


def account_with_a_bucket(operation, _request):
    match operation.name:
        case "DescribeStacks":
            raise aws_error("ValidationError", 400, "Stack with id etcd-aws-cluster-orders does not exist")
        case "GetBucketLifecycleConfiguration":
            raise aws_error("NoSuchLifecycleConfiguration", 404)
        case "GetObject":
            raise aws_error("NoSuchKey", 404)
    return {
        "DescribeAutoScalingGroups": {"AutoScalingGroups": []},
        "GetCallerIdentity": {"Account": PLACE.account},
        "ListObjectsV2": {"Contents": [{"Key": "uploaded already"}]},
    }.get(operation.name, {})


def test_a_clone_deploys_the_new_release(pin):
    Path("infra").symlink_to(ROOT / "infra")
    Path("cdk.json").write_text(json.dumps({"context": {"etcd:cluster_name": "orders", "etcd:etcd_version": OLD}}))

    assert pin() == "npx cdk deploy"
    assert installs_new_release(template_of_app(ROOT / "app.py"))


def test_the_teams_example_deploys_the_new_release(pin):
    shutil.copytree(ROOT / "examples/team", ".", dirs_exist_ok=True)

    assert pin().startswith("deploy as usual")
    assert installs_new_release(template_of_app("app.py", environment="staging"))


def test_the_plain_template_gets_the_new_release_and_stays_in_its_bucket(pin, monkeypatch):
    monkeypatch.setattr("boto3.session.Session", lambda **_: FakeSession(account_with_a_bucket))
    monkeypatch.setattr(synth, "FLAGS", synth.FLAGS | UNBUNDLED)
    settings = {"etcd_version": OLD, "vpc_id": "parameter", "ami_id": "ami-0123456789abcdef0"}
    Path("orders.json").write_text(json.dumps(settings))
    assert main(["template", "orders", "--settings=orders.json", "--bucket=my-files"]) == 0

    next_step = pin("--settings=orders.json")
    assert pin("--settings=orders.json") == next_step, "an unchanged pin still needs the step"
    assert main(shlex.split(next_step.removeprefix("etcd-aws "))) == 0

    assert installs_new_release(json.loads(Path("orders.template.json").read_bytes()))
    assert "/my-files/" in Path("orders.template.url").read_text()
