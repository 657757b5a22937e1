"""The three routes to a cluster, each as a reader who types what the pages show. A deployment is only synthesized."""

import functools
import io
import json
import re
import runpy
import shlex
import shutil
import subprocess
import textwrap
from contextlib import redirect_stdout
from pathlib import Path
from unittest.mock import patch

import aws_cdk as cdk

from etcd_aws.__main__ import main
from lab.paths import ROOT
from tests.fakes.fake_session import PLACE, aws_error
from tests.support.templates import ATTACHED, UNBUNDLED

OWN_BUCKET = "my-etcd-files"
MANIFEST = Path("manifest.json")
"""CDK's description of the stacks that were synthesized last."""

_OWN_APP = f"""
import aws_cdk as cdk
from aws_cdk import aws_ec2 as ec2
from aws_cdk import aws_secretsmanager as secretsmanager
from shop_function import ShopFunction

app = cdk.App()
env = cdk.Environment(account="{PLACE.account}", region="{PLACE.region}")
shop = cdk.Stack(app, "Shop", env=env)
"""
"""What the reader's CDK app has before the pages add to it."""
_OWN_NETWORK_AND_FUNCTION = """
self = cdk.Stack(app, "Data", env=env)
vpc = ec2.Vpc(self, "Vpc")
function = ShopFunction(shop, "Function", vpc=vpc)
"""


class Section:
    """A part of a page, from a heading to the next heading."""

    def __init__(self, page, heading):
        content = (ROOT / "docs" / page).read_text("utf-8")
        self._text = content[content.index(heading) :].partition("\n#")[0]

    def blocks(self, language):
        return [textwrap.dedent(block) for block in re.findall(rf"```{language}\n(.*?) *```", self._text, re.DOTALL)]

    def snippet(self, language):
        """Return the first block of code in a language."""
        return self.blocks(language)[0]

    def command(self, beginning):
        """Return the first command that begins with these words, from a block or a sentence."""
        return re.search(rf"(?m)(?:^ *(?:\$ )?|`)({beginning}\b[^`\n]*)", self._text)[1]


DECLARE_CLIENT = Section("clients.md", "## 1. Declare the client")
GRANT_SECRET = Section("clients.md", "## 2. Grant the secret and open the port")
GRANT_IN_OTHER_APP, GRANT_IN_SAME_APP = GRANT_SECRET.blocks("python")
PASS_SECRET = Section("clients.md", "## 3. Connect with the secret's name")
CONTINUOUS_BACKUP = Section("backups.md", "## Continuous backup")
CHANGE_SETTING = Section("change-a-setting.md", "# Change a setting")
UPGRADE_ETCD = Section("patching.md", "## Upgrade etcd")


def type_command(line):
    """Run a line in the current folder, and return its output. ``etcd-aws`` runs in this process, with the fake AWS."""
    program, *arguments = shlex.split(line)
    if program != "etcd-aws":
        return subprocess.check_output(["sh", "-c", line], text=True)

    with redirect_stdout(io.StringIO()) as output:
        assert main(arguments) == 0
    return output.getvalue()


def synthesize_app(app, context):
    """Run an app in the current folder, and return its templates by stack."""
    configured_app = functools.partial(cdk.App, context=context | UNBUNDLED, outdir=str(Path("cdk.out").resolve()))
    with patch.object(cdk, "App", configured_app):
        runpy.run_path(str(app))

    paths = Path("cdk.out").glob("*.template.json")
    templates = {path.name.removesuffix(".template.json"): json.loads(path.read_bytes()) for path in paths}
    shutil.copy("cdk.out/manifest.json", MANIFEST)
    shutil.rmtree("cdk.out")
    return templates


def _synthesize_own_app(*snippets):
    Path("own_app.py").write_text("\n".join([_OWN_APP, *snippets, "app.synth()"]))
    return synthesize_app("own_app.py", {})


def _separate_application():
    """Return the template of an application whose CDK app does not have the cluster."""
    grant = GRANT_IN_OTHER_APP.replace("VPC_ID", repr(ATTACHED["etcd:vpc_id"]))
    return _synthesize_own_app(grant, PASS_SECRET.snippet("python"))["Shop"]


def _paste(snippet, file, *, after):
    start, rest = Path(file).read_text().split(after, 1)
    Path(file).write_text(f"{start}{after}\n{snippet}{rest}")


class Account:
    """What ``init`` and ``template`` see of AWS. It has a newer machine image at each lookup, and denies other calls.

    Attributes:
        template: The template of the cluster's stack, once that is deployed.
    """

    def __init__(self):
        self.template = None
        self._buckets = {OWN_BUCKET}
        self._image_number = 0

    def respond(self, operation, request):
        match operation.name:
            case "DescribeStacks" if self.template is None:
                raise aws_error("ValidationError", 400, f"Stack with id {request['StackName']} does not exist")
            case "HeadBucket" if request["Bucket"] not in self._buckets:
                raise aws_error("404", 404)
            case "CreateBucket":
                self._buckets.add(request["Bucket"])
            case "GetObject":
                raise aws_error("NoSuchKey", 404)
            case "GetParameters":
                self._image_number += 1

        responses = self._responses()
        if operation.name not in responses:
            raise aws_error("AccessDenied", 403)
        return responses[operation.name]

    def _responses(self):
        zones = [
            {"ZoneName": PLACE.region + letter, "State": "available", "ZoneType": "availability-zone"}
            for letter in "abc"
        ]
        caller = f"arn:aws:sts::{PLACE.account}:assumed-role/Admin/reader"
        return {
            "CreateBucket": {},
            "CreateChangeSet": {},
            "DescribeAutoScalingGroups": {"AutoScalingGroups": []},
            "DescribeAvailabilityZones": {"AvailabilityZones": zones},
            "DescribeChangeSet": {"Status": "CREATE_COMPLETE"},
            "DescribeStacks": {"Stacks": [{"StackStatus": "CREATE_COMPLETE"}]},
            "GetBucketLifecycleConfiguration": {"Rules": []},
            "GetCallerIdentity": {"Account": PLACE.account, "Arn": caller},
            "GetParameters": {"Parameters": [{"Value": f"ami-{self._image_number:017}"}]},
            "GetRole": {"Role": {"Arn": f"arn:aws:iam::{PLACE.account}:role/Admin"}},
            "GetTemplate": {"TemplateBody": json.dumps(self.template)},
            "HeadBucket": {},
            "ListObjectsV2": {"Contents": [{"Key": "uploaded already"}]},
            "PutObject": {},
        }


class Clone:
    """Starts at docs/deploy.md. As on each route, a step returns the templates that it deploys, the cluster's first."""

    step_after_pin = "npx cdk deploy\n"  # with the newline, a command with further arguments does not match

    def create_cluster(self):
        Path("infra").symlink_to(ROOT / "infra")
        config = json.loads((ROOT / "cdk.json").read_bytes())
        # This clone may have the settings of its owner's cluster.
        config["context"] = {key: value for key, value in config["context"].items() if not key.startswith("etcd:")}
        Path("cdk.json").write_text(json.dumps(config))

        type_command(Section("deploy.md", "## Deploy your first cluster").command("etcd-aws init"))
        return self._deploy()

    def connect_application(self):
        _paste(DECLARE_CLIENT.snippet("json"), "cdk.json", after='"etcd:clients": [')
        return self._deploy(), _separate_application()

    def change_setting(self, snippet):
        _paste(snippet, "cdk.json", after='"context": {')
        return self._deploy()

    def deploy_pin(self):
        return self._deploy()

    def _deploy(self):
        context = json.loads(Path("cdk.json").read_bytes())["context"]
        (template,) = synthesize_app(ROOT / "app.py", context).values()
        return template


class Construct:
    """Starts at docs/construct.md."""

    step_after_pin = "deploy as usual"

    def __init__(self, purpose="--test"):
        self._purpose = purpose
        self._steps = Section("construct.md", "# Add a cluster to your own CDK stack")
        self._cluster = self._steps.snippet("python")
        self._client = []

    def create_cluster(self):
        Path("cdk.json").write_text(json.dumps({"app": "python3 own_app.py", "context": {}}))
        _installation, *commands = "".join(self._steps.blocks("sh")).splitlines()
        for command in commands:
            type_command(command.replace("--test", self._purpose))
        return self._deploy()["Data"]

    def connect_application(self):
        self._client = [DECLARE_CLIENT.snippet("python"), GRANT_IN_SAME_APP, PASS_SECRET.snippet("python")]
        templates = self._deploy()
        return templates["Data"], templates["Shop"]

    def change_setting(self, snippet):
        _paste(snippet.replace("etcd:", ""), "etcd.json", after="{")
        return self._deploy()["Data"]

    def deploy_pin(self):
        return self._deploy()["Data"]

    def _deploy(self):
        return _synthesize_own_app(_OWN_NETWORK_AND_FUNCTION, self._cluster, *self._client)


class PlainTemplate:
    """Starts at docs/template.md. The reader adds ``first_options`` only to the first ``etcd-aws template``."""

    step_after_pin = "etcd-aws template orders\n"

    def __init__(self, account, first_options=""):
        self._account = account
        self._first_options = first_options

    def create_cluster(self):
        steps = Section("template.md", "## Make the template")
        type_command(steps.command("etcd-aws init"))
        return self._deploy(steps, self._first_options)

    def connect_application(self):
        _paste(DECLARE_CLIENT.snippet("json"), "etcd.json", after='"clients": [')
        return self._deploy(DECLARE_CLIENT), _separate_application()

    def change_setting(self, snippet):
        _paste(snippet, "etcd.json", after="{")
        return self._deploy(CHANGE_SETTING)

    def deploy_pin(self):
        return self._deploy(UPGRADE_ETCD)

    def _deploy(self, section, options=""):
        type_command(f"{section.command('etcd-aws template')} {options}")
        self._account.template = json.loads(Path("orders.template.json").read_bytes())
        return self._account.template
