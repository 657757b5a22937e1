"""With ``etcd:auth=manual``, the owner enables authentication by hand, and gives the functions a login."""

import json

import pytest

from lab import Lab
from lab.paths import LabError
from tests.support.lab_harness import SETTLE_S, TIMEOUTS, LabHarness

pytestmark = [pytest.mark.end_to_end, pytest.mark.real_etcd, pytest.mark.timeout(900)]

MANUAL = TIMEOUTS | {"etcd:auth": "manual"}
USER, PASSWORD = "root", "of-this-test"
LOGIN = f"--user={USER}:{PASSWORD}"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with Lab(tmp_path_factory.mktemp("manual")) as lab:
        lab.deploy(MANUAL)
        LabHarness(lab).settle(3)
        lab.etcdctl.run("put", "orders", "right")
        yield lab


def orders(lab, *options):
    return lab.etcdctl.run(*options, "get", "orders", "--print-value-only").strip()


def assert_needs_login(lab):
    with pytest.raises(LabError, match=r"user name|permission|invalid auth"):
        orders(lab)
    assert orders(lab, LOGIN) == "right"


def test_the_controller_logs_in_and_replaces_the_leader(lab):
    lab.etcdctl.run("user", "add", f"{USER}:{PASSWORD}")
    lab.etcdctl.run("user", "grant-role", USER, "root")
    credentials = json.dumps({"username": USER, "password": PASSWORD})
    secret = lab.client("secretsmanager").create_secret(Name="etcd-user", SecretString=credentials)
    lab.deploy(MANUAL | {"etcd:etcd_user_secret_arn": secret["ARN"]})
    leader_id = lab.etcdctl.leader()
    leader = next(member["name"] for member in lab.etcdctl.members() if member["ID"] == leader_id)
    lab.etcdctl.run("auth", "enable")
    assert_needs_login(lab)

    lab.autoscaling.terminate_instance_in_auto_scaling_group(InstanceId=leader, ShouldDecrementDesiredCapacity=False)

    lab.wait_for(lambda: leader not in lab.instances(), SETTLE_S, f"{leader} to be replaced")
    lab.wait_in_service(3, SETTLE_S)
    assert_needs_login(lab)


def test_the_users_survive_a_stop(lab):
    lab.etcd_aws("stop", "--yes")
    lab.etcd_aws("start")

    assert_needs_login(lab)


def test_without_those_users_the_login_can_be_removed(lab):
    lab.etcdctl.run(LOGIN, "auth", "disable")
    lab.etcdctl.run("user", "delete", USER)
    members = lab.instances()

    lab.deploy(MANUAL)

    assert lab.instances() == members
