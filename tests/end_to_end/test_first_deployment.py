"""First deployments: one that cannot work, and one with the etcd release that ``init`` has looked up. Then a patch.

The tests share a lab, and run in the order written.
"""

import io
import json
import platform
import re
import shutil
import sys
import tarfile
from pathlib import Path

import pytest

from acceptance.workspace import Workspace
from benchmarks.first_deployment import REASONS, Reason, fail
from etcd_aws.release_page import SERVER_VARIABLE
from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED, TESTED
from etcd_aws_cdk.settings.known_releases import ARCHITECTURES, archive_name, release
from etcd_aws_cluster.api.names import backup_name, stack_name
from lab import Lab
from lab.clients import Clients
from lab.deployment import function_platform
from lab.settings import CLIENT
from tests.end_to_end.terminal import Terminal
from tests.support.lab_harness import SETTINGS, SETTLE_S, TIMEOUTS
from tests.support.release_server import release_server
from tests.support.templates import LAUNCH_TEMPLATE, only
from tools.etcd import etcd

pytestmark = [pytest.mark.end_to_end, pytest.mark.timeout(1500)]
needs_aws_cli = pytest.mark.skipif(platform.machine() != "x86_64", reason="PyPI has the AWS CLI for no other processor")

OFFERED = f"{RECOMMENDED}.{release(TESTED[RECOMMENDED])[2] + 1}"
"""The first release that the project's list lacks."""
BUILT = max("3.7.5", TESTED[RECOMMENDED], key=release)
"""The etcd in its archives. Once the list has 3.7.5, a later release may not exist, and the newest one stands in."""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with Lab(tmp_path_factory.mktemp("lab")) as lab:
        yield lab


def test_a_missing_secret_is_named_before_instances_launch_and_no_bucket_is_left(lab):
    _, message = fail(Reason({**SETTINGS, **REASONS["secret"].settings}), lab)

    assert not [each for each in lab.client("s3").list_buckets()["Buckets"] if "etcd-aws-cluster" in each["Name"]]
    assert "secret:etcd/user failed: ResourceNotFoundException" in message


def archive_of(programs: Path, name: str) -> bytes:
    """Return an archive with the official layout. Its scripts run this machine's etcd, whatever the processor."""
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w:gz") as archive:
        for program in ("etcd", "etcdctl", "etcdutl"):
            script = f'#!/bin/sh\nexec "{programs / program}" "$@"\n'.encode()
            entry = tarfile.TarInfo(f"{name.removesuffix('.tar.gz')}/{program}")
            entry.size = len(script)
            entry.mode = 0o755
            archive.addfile(entry, io.BytesIO(script))
    return content.getvalue()


@pytest.fixture(scope="module")
def github(lab):
    programs = etcd(BUILT).resolve()
    names = [archive_name(OFFERED, architecture) for architecture in ARCHITECTURES]
    with release_server() as server:
        server.publish(OFFERED, age_days=8, archives={name: archive_of(programs, name) for name in names})
        lab.control.tell("/account", github=server.url)  # the hosts and the restore test get etcd only from there
        yield server


@pytest.fixture(scope="module")
def clone(tmp_path_factory):
    workspace = Workspace(tmp_path_factory.mktemp("clone"))
    workspace.make_clone()
    yield workspace
    shutil.rmtree(workspace.folder)


@pytest.fixture(scope="module")
def terminal(lab, clone):
    lab._make_roles()
    lab.state.cluster = "orders"
    return Terminal(lab, clone.folder, python=Path(sys.executable).parent, cdk_defaults={"requireApproval": "never"})


def edit(clone, settings):
    clone.write_cdk_context(clone.read_cdk_context() | settings)


def warnings_in(output):
    return re.findall(r"^.*(?:\bwarning\b|lose writes).*$", output, re.IGNORECASE | re.MULTILINE)


@needs_aws_cli
@pytest.mark.real_etcd
def test_init_and_its_steps_give_a_healthy_cluster_of_a_release_that_the_list_lacks(lab, github, clone, terminal):
    init = "etcd-aws init orders --production --alarm-email you@example.com --yes"
    advice = terminal.run(f"{SERVER_VARIABLE}={github.url} {init}")
    assert clone.read_cdk_context()["etcd:etcd_version"] == OFFERED
    # With init's value, the alarm for an old etcd would begin to fire in this test on some day.
    edit(clone, TIMEOUTS | function_platform() | {"etcd:vpc_cidr": lab.state.cidr, "etcd:etcd_alarm_days": 3650})
    # The writers of the next test use etcd's JSON gateway, which needs a user with a password.
    edit(clone, {"etcd:clients": [*clone.read_cdk_context()["etcd:clients"], CLIENT]})

    (next_step,) = re.findall("^Next: (.*)", advice, re.MULTILINE)
    deployment = terminal.run(next_step)

    lab.wait_in_service(3, SETTLE_S)
    lab.run_now(SETTLE_S)  # this run enables authentication, unless an earlier one has
    terminal.run("etcd-aws connect orders -- etcdctl put /a 1 && etcd-aws backup orders")
    response = lab.client("lambda").invoke(FunctionName=backup_name("orders"), Payload='{"drill": true}')
    restore_test = json.load(response["Payload"])
    status = terminal.run("etcd-aws status orders")

    assert restore_test["keys"] == 1, restore_test
    assert re.search(rf"orders is healthy +3 of 3 voters healthy.* etcd {re.escape(BUILT)}\n", status)
    assert "PreflightWarnings = none" in deployment
    assert warnings_in(advice + deployment + status) == []
    downloaded = {path for path, _ in github.requests if path.endswith(".tar.gz")}
    assert {path.rpartition("/")[2] for path in downloaded} == clone.read_cdk_context()["etcd:etcd_sha256"].keys()


@needs_aws_cli
@pytest.mark.real_etcd
def test_pin_and_a_deployment_patch_a_cluster_under_writes_without_an_approval(lab, github, clone, terminal):
    (lab.directory / "home" / ".cdk.json").unlink()  # CDK's default then fails a deployment that needs an approval
    go_back_to_the_listed_release(lab, github, clone, terminal)
    assert running_releases(terminal) == {TESTED[RECOMMENDED]}
    pin = f"{SERVER_VARIABLE}={github.url} etcd-aws pin orders"

    with Clients(lab.client_urls, lab.tls) as clients:
        output = terminal.run(f"{pin} && npx cdk deploy")
        lab.wait_in_service(3, SETTLE_S)

    assert clients.history.writes
    assert not clients.problems()
    assert "UpgradeTest = passed" in output
    assert running_releases(terminal) == {BUILT}

    pinned = (clone.folder / "cdk.json").read_bytes()
    assert f"stays pinned to etcd {OFFERED}" in terminal.run(pin)
    assert (clone.folder / "cdk.json").read_bytes() == pinned


def go_back_to_the_listed_release(lab, github, clone, terminal):
    """Deploy that release, and leave the settings of a cluster that was never pinned."""
    lab.control.tell("/account", github="")  # the server has no archive with the list's checksum
    terminal.run(f"etcd-aws pin orders {TESTED[RECOMMENDED]} && npx cdk deploy")
    lab.wait_in_service(3, SETTLE_S)
    lab.control.tell("/account", github=github.url)

    context = clone.read_cdk_context() | {"etcd:etcd_version": RECOMMENDED}
    del context["etcd:etcd_sha256"]
    clone.write_cdk_context(context)


def running_releases(terminal):
    status = json.loads(terminal.run("etcd-aws status orders --json || [ $? = 1 ]"))  # a member may be slow just now
    return {member["version"] for member in status["members"]}


@needs_aws_cli
@pytest.mark.real_etcd
def test_a_change_to_x86_64_then_synthesizes_with_one_edit_and_without_a_lookup(github, clone, terminal):
    github.requests.clear()
    edit(clone, {"etcd:instance_type": "m7a.medium"})

    output = terminal.run(f"{SERVER_VARIABLE}={github.url} npx cdk synth --quiet --strict")

    template = json.loads((clone.folder / "cdk.out" / f"{stack_name('orders')}.template.json").read_bytes())
    checksum = clone.read_cdk_context()["etcd:etcd_sha256"][archive_name(OFFERED, "amd64")]
    assert f"ETCD_SHA256={checksum}" in json.dumps(only(template, LAUNCH_TEMPLATE))
    assert warnings_in(output) == []
    assert github.requests == []
