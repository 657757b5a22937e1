"""A cluster without the settings of ``init``, as ``cdk deploy`` alone creates it: it forms, heals, stops and restores.

Then its owner enables authentication by hand, which is the only way to have users without ``etcd:auth``.
Last, the stack has no settings again, and its owner follows the printed steps to a cluster with authentication.
"""

import json
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from etcd_aws_cdk.settings.etcd_versions import DEFAULT, RECOMMENDED, TESTED
from lab import Lab
from lab.etcdctl import Etcdctl
from lab.paths import ROOT, LabError
from lab.setup import python_path
from tests.support.lab_harness import SETTLE_S, LabHarness, wait_for_first_snapshot
from tests.support.printed_steps import follow_steps

pytestmark = [pytest.mark.end_to_end, pytest.mark.real_etcd, pytest.mark.timeout(900)]

DEFAULTS = {"etcd:etcd_version": DEFAULT}  # otherwise the lab would choose the recommended version
BARE = DEFAULTS | {"etcd:client_roles": ""}  # otherwise the lab would declare its own client
USER, PASSWORD = "root", "of-this-test"
LOGIN = f"--user={USER}:{PASSWORD}"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with Lab(tmp_path_factory.mktemp("defaults")) as lab:
        lab.hold_backup_schedules()  # the restore test needs a write that no backup has
        lab.deploy(BARE)
        yield lab


@pytest.fixture(scope="module", autouse=True)
def first_notices(lab):
    """What CDK has printed before the first deployment."""
    (metadata,) = Path(lab.state.app).glob("*.metadata.json")
    entries = [entry for construct in json.loads(metadata.read_text()).values() for entry in construct]
    return "\n".join(entry["data"] for entry in entries if entry["type"] == "aws:cdk:info")


def orders(lab, *options):
    return lab.etcdctl.run(*options, "get", "orders", "--print-value-only").strip()


def wait_until_replaced(lab, instance_id):
    lab.wait_for(lambda: instance_id not in lab.instances(), SETTLE_S, f"{instance_id} to be replaced")
    LabHarness(lab).settle(3)


def stop_and_start(lab):
    lab.etcd_aws("stop", "--yes")
    assert not lab.instances()
    lab.etcd_aws("start")
    LabHarness(lab).settle(3)


def assert_needs_login(lab):
    with pytest.raises(LabError, match=r"user name|permission|invalid auth"):
        orders(lab)
    assert orders(lab, LOGIN) == "right"


def test_the_first_deployment_says_that_no_client_is_declared_and_what_the_stack_costs(first_notices):
    assert "No client is declared" in first_notices
    (price,) = re.findall(r"About (\$\d+) a month", first_notices)
    assert f"| **Total** | **{price}** |" in (ROOT / "docs" / "cost.md").read_text("utf-8")


def test_three_members_form_a_cluster(lab):
    lab.wait_in_service(3, SETTLE_S)
    lab.deploy(DEFAULTS)
    LabHarness(lab).settle(3)
    lab.etcdctl.run("put", "orders", "right")

    statuses = json.loads(lab.etcdctl.run("endpoint", "status", "--write-out=json"))
    assert {each["Status"]["version"] for each in statuses} == {TESTED[DEFAULT]}
    assert "Authentication Status: false" in lab.etcdctl.run("auth", "status")


def test_a_dead_host_is_replaced(lab):
    dead = min(lab.instances())
    lab.kill(dead)

    wait_until_replaced(lab, dead)
    assert orders(lab) == "right"


def test_the_data_survives_a_stop(lab):
    stop_and_start(lab)
    assert orders(lab) == "right"


def test_a_snapshot_is_restored(lab):
    wait_for_first_snapshot(lab)  # otherwise it could be the newest snapshot, and have the wrong value
    lab.etcd_aws("backup")
    lab.etcdctl.run("put", "orders", "wrong")

    lab.etcd_aws("restore", "--yes")

    assert orders(lab) == "right"


def test_with_users_made_by_hand_the_controller_logs_in_and_replaces_the_leader(lab):
    lab.etcdctl.run("user", "add", f"{USER}:{PASSWORD}")
    lab.etcdctl.run("user", "grant-role", USER, "root")
    credentials = json.dumps({"username": USER, "password": PASSWORD})
    secret = lab.client("secretsmanager").create_secret(Name="etcd-user", SecretString=credentials)
    lab.deploy(DEFAULTS | {"etcd:etcd_user_secret_arn": secret["ARN"]})
    leader_id = lab.etcdctl.leader()
    leader = next(each["name"] for each in lab.etcdctl.members() if each["ID"] == leader_id)
    lab.etcdctl.run("auth", "enable")
    assert_needs_login(lab)

    lab.autoscaling.terminate_instance_in_auto_scaling_group(InstanceId=leader, ShouldDecrementDesiredCapacity=False)

    wait_until_replaced(lab, leader)
    assert_needs_login(lab)


def test_users_made_by_hand_survive_a_stop(lab):
    stop_and_start(lab)
    assert_needs_login(lab)


def test_without_those_users_the_stack_can_return_to_its_defaults(lab):
    lab.etcdctl.run(LOGIN, "auth", "disable")
    lab.etcdctl.run("user", "delete", USER)
    members = lab.instances()

    lab.deploy(BARE)

    assert lab.instances() == members


def run_in_new_clone(lab, folder, command):
    """Run an ``etcd-aws`` command as the administrator. Return its output, and the settings in cdk.json."""
    (folder / "infra" / "etcd_aws_cdk").mkdir(parents=True)
    (folder / "cdk.json").write_text("{}")
    _, *arguments = shlex.split(command)
    environment = lab.operator_environment() | {"PYTHONPATH": python_path(ROOT)}

    output = subprocess.check_output(
        [sys.executable, "-m", "etcd_aws", *arguments], cwd=folder, env=environment, stdin=subprocess.DEVNULL, text=True
    )
    sys.stdout.write(output)  # pytest shows it if the test fails
    return output, json.loads((folder / "cdk.json").read_text())["context"]


def test_the_printed_steps_lead_from_the_defaults_to_authentication_and_keep_a_key(lab, first_notices, tmp_path):
    lab.wait_in_service(3, SETTLE_S)
    (init,) = re.findall("`(etcd-aws init .*?)`", first_notices)
    output, written = run_in_new_clone(lab, tmp_path, init)

    def as_administrator(*arguments):
        return Etcdctl(Path(lab.state.etcd), lab.client_urls(), lab.operator_tls).run(*arguments).strip()

    for number, (command, settings) in enumerate(follow_steps(output, written)):
        assert command == "npx cdk deploy"
        assert settings["etcd:vpc_cidr"] == lab.state.cidr  # the lab would otherwise add it
        # As the steps ask, the lab declares its own client beside the administrator.
        lab.deploy({key: value if isinstance(value, str) else json.dumps(value) for key, value in settings.items()})
        lab.wait_in_service(3, SETTLE_S)
        if number == 0:  # until now, nobody could get a certificate
            as_administrator("put", "on-the-way", "kept")

    lab.wait_for(lambda: "Status: true" in as_administrator("auth", "status"), SETTLE_S, "authentication")
    assert as_administrator("get", "on-the-way", "--print-value-only") == "kept"
    statuses = json.loads(as_administrator("endpoint", "status", "--write-out=json"))
    assert {status["Status"]["version"] for status in statuses} == {TESTED[RECOMMENDED]}
