"""Keys of the v2 API survive a stop, and docs/migrate.md leads from that API to etcd 3.6."""

import json
import shutil
import subprocess
from contextlib import closing

import pytest
import requests

from lab import Lab
from lab.deployment import ACCOUNT, REGION
from lab.old_group import MEMBER_USER_DATA
from lab.paths import LabError
from lab.settings import OPERATOR_ROLE
from tests.support import attach_guide
from tests.support.lab_harness import SETTLE_S, TIMEOUTS, LabHarness
from tests.support.real_etcd import RealEtcd, eventually, find_binary

pytestmark = [pytest.mark.end_to_end, pytest.mark.real_etcd, pytest.mark.timeout(1800)]

NAME = "legacy-etcd"
KEY = "/network/config"
HTTP = TIMEOUTS | {"etcd:etcd_client_scheme": "http", "etcd:etcd_peer_scheme": "http", "etcd:auth": "manual"}


def call_v2(method, url, path=KEY, **request):
    with requests.Session() as session:
        session.trust_env = False
        return session.request(method, f"{url}/v2/keys{path}", timeout=SETTLE_S, **request)


def write_v2_key(url, path=KEY, **fields):
    """Return whether the write has succeeded."""
    try:
        return call_v2("PUT", url, path, data={"value": "10.1.0.0/16", **fields}).ok
    except requests.ConnectionError:
        return False


def has_v2_key(lab):
    return all(call_v2("GET", url).ok for url in lab.client_urls())


def refusal(lab, *arguments):
    """Return the output of a command that must fail."""
    with pytest.raises(LabError) as error:
        lab.etcd_aws(*arguments)
    return str(error.value)


@pytest.fixture
def attached(tmp_path):
    """A group of the bash container with etcd 3.5, attached and prepared for stops."""
    with Lab(tmp_path, etcd=find_binary("3.5")) as lab:
        group = lab.add_old_group(NAME)
        policy = attach_guide.filled_in(attach_guide.POLICY, {"ACCOUNT": ACCOUNT, "REGION": REGION})
        lab.client("iam").put_role_policy(RoleName=NAME, PolicyName="agent", PolicyDocument=policy)
        lab.wait_in_service(3, SETTLE_S)
        lab.wait_for(lambda: len(lab.client_urls()) == 3, SETTLE_S, "all members to start")
        lab.wait_for(lambda: all(map(write_v2_key, lab.client_urls())), SETTLE_S, "a cluster to form")

        group_settings = {
            "etcd:attach": "true",
            "etcd:cluster_name": NAME,
            "etcd:vpc_id": group.vpc.vpc_id,
            "etcd:members_security_group_id": group.security_group_id,
            "etcd:members_role_name": NAME,
        }
        lab.deploy(HTTP | group_settings)
        cluster_name = f"CLUSTER_NAME={NAME}\n"
        agent = attach_guide.PYTHON_HOST_LINES.replace(
            cluster_name, f"{cluster_name}BACKUP_BUCKET={lab.backup_bucket()}\n"
        )
        group.set_user_data(attach_guide.with_agent(MEMBER_USER_DATA, agent))
        lab.autoscaling.update_auto_scaling_group(
            AutoScalingGroupName=NAME, InstanceLifecyclePolicy={"RetentionTriggers": {"TerminateHookAbandon": "retain"}}
        )
        lab.wait_for(lambda: LabHarness(lab).run_controller()["decision"] == "Settled", SETTLE_S, "the adoption")
        yield lab


def hold_at_size_0(lab):
    lab.autoscaling.update_auto_scaling_group(AutoScalingGroupName=NAME, MinSize=0, DesiredCapacity=0)
    lab.wait_for(lambda: "held_snapshot" in lab.record(), SETTLE_S, "the final snapshot")


def test_an_attached_group_keeps_its_v2_keys_until_they_are_deleted(attached):
    lab = attached
    lab.etcdctl.run("put", "orders", "1")
    assert json.loads(lab.etcd_aws("status", "-o", "json"))["v2_keys"] is True
    assert "keys of etcd's v2 API" in refusal(lab, "stop", "--yes")
    assert lab.group()["DesiredCapacity"] == 3

    hold_at_size_0(lab)
    assert f"To cancel the stop: etcd-aws start {NAME} --size 3" in refusal(lab, "stop", "--yes")
    with pytest.raises(LabError, match="corrupt cluster"):
        lab.etcdctl.run("put", "orders", "lost")

    lab.etcd_aws("start", "--size", "3")
    LabHarness(lab).settle(3)
    assert has_v2_key(lab)
    lab.etcdctl.run("put", "orders", "2")

    url = lab.client_urls()[0]
    hold_at_size_0(lab)
    call_v2("DELETE", url, "/network?recursive=true").raise_for_status()
    lab.wait_for(lambda: not lab.instances(), SETTLE_S, "the instances to terminate")

    lab.etcd_aws("start", "--size", "3")
    assert lab.etcdctl.run("get", "orders", "--print-value-only").strip() == "2"


def converted_data_of_etcd_2(directory):
    """Write keys to etcd 2.3, convert a copy of its data directory, and return the file to import."""
    directory.mkdir()
    with closing(RealEtcd(find_binary("2.3"), directory)) as hosts:
        hosts.form(["a"])
        eventually(lambda: write_v2_key(hosts.endpoint("a")))
        assert write_v2_key(hosts.endpoint("a"), "/session", ttl="3600")
        assert write_v2_key(hosts.endpoint("a"), "/last")  # the log has a write's commit only with the next entry
        hosts.kill("a")
        (member_folder,) = directory.rglob("member")
        copy = shutil.copytree(member_folder.parent, directory / "copy")

    etcdctl = find_binary("3.4").with_name("etcdctl")
    subprocess.run([etcdctl, "migrate", "--no-ttl", "--data-dir", copy], check=True, capture_output=True)
    return copy / "member/snap/db"


def test_a_cluster_leaves_the_v2_api_for_3_6_and_imports_the_keys_of_etcd_2(tmp_path):
    one_member = HTTP | {"etcd:size": "1", "etcd:backup_operator_role": OPERATOR_ROLE}
    with Lab(tmp_path / "lab") as lab:
        lab.deploy(one_member | {"etcd:etcd_version": "3.5", "etcd:etcd_flags": "--enable-v2=true"})
        lab.wait_in_service(1, SETTLE_S)
        assert write_v2_key(lab.client_urls()[0])
        lab.etcdctl.run("put", "orders", "1")

        with pytest.raises(LabError, match="while members serve the v2 API"):
            lab.deploy(one_member | {"etcd:etcd_version": "3.6"})
        assert has_v2_key(lab)

        lab.deploy(one_member | {"etcd:etcd_version": "3.5"})
        LabHarness(lab).settle(1)
        lab.etcd_aws("stop", "--yes")
        lab.etcd_aws("start")
        lab.deploy(one_member | {"etcd:etcd_version": "3.6"})
        LabHarness(lab).settle(1)
        assert "etcd 3.6" in lab.etcd_aws("status")
        assert lab.etcdctl.run("get", "orders", "--print-value-only").strip() == "1"

        lab.etcd_aws("restore", "--from", str(converted_data_of_etcd_2(tmp_path / "etcd-2")), "--yes")

        assert lab.etcdctl.run("get", KEY, "--print-value-only").strip() == "10.1.0.0/16"
        assert lab.etcdctl.run("get", "/session") == ""
