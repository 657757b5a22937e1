"""An attached group follows "From http to https" in docs/attach.md, and "Replace the CA" in docs/tls.md.

One member is enough: at each step, it has to accept its replacement as a peer.
"""

import json
import shutil

import pytest

from lab import Lab
from lab.client_tls import ClientFiles
from lab.deployment import ACCOUNT, REGION
from lab.kv import Kv
from lab.old_group import MEMBER_USER_DATA
from lab.paths import LabError
from tests.end_to_end.tls import CLIENT_PORT, addresses, answers, answers_in_the_clear
from tests.support import attach_guide
from tests.support.lab_harness import SETTLE_S, TIMEOUTS, LabHarness
from tests.support.real_etcd import find_binary
from tests.support.revocations import steps_to_replace_ca

pytestmark = [pytest.mark.end_to_end, pytest.mark.real_etcd, pytest.mark.timeout(1800)]

NAME = "legacy-etcd"
TRANSITION = {"etcd:members_role_name": NAME, "etcd:tls_transition": "true"}
HTTPS = {"etcd:members_role_name": NAME, "etcd:etcd_client_scheme": "https", "etcd:etcd_peer_scheme": "https"}
HTTPS_VARIABLES = ("ETCD_CLIENT_SCHEME=https", "ETCD_PEER_SCHEME=https")


def guide_settings():
    """Return the settings with which the guide attaches a group, as strings. Their schemes are http."""
    settings = json.loads("{" + attach_guide.SETTINGS.rstrip(",\n") + "}")
    return {name: str(value).lower() for name, value in settings.items()}


class AttachedCluster(LabHarness):
    """Does what the group's owner and a client do."""

    def __init__(self, lab, group):
        super().__init__(lab)
        self.group = group
        self.write_count = 0

    def deploy(self, changes):
        """Deploy the guide's settings with these changes."""
        network = {"etcd:vpc_id": self.group.vpc.vpc_id, "etcd:members_security_group_id": self.group.security_group_id}
        self.lab.deploy(guide_settings() | TIMEOUTS | network | changes)

    def configure_agent(self, *variables):
        """Give new instances an ``agent.env`` with the signer and these variables."""
        signer = f"CERTIFICATE_SIGNER={self.output('SignerName')}"
        lines = attach_guide.PYTHON_HOST_LINES.replace("ETCD_PEERS_KEYS=minimal", "\n".join([signer, *variables]))
        self.group.set_user_data(attach_guide.with_agent(MEMBER_USER_DATA, lines))

    def refresh(self):
        self.lab.etcd_aws("refresh", "--yes")
        self.lab.wait_in_service(1, SETTLE_S)

    def address(self):
        (instance_id,) = self.lab.instances()
        return addresses(self.lab)[instance_id]

    def assert_writable(self, scheme):
        """Write on a new connection, with the client's present files, and check that no earlier write is lost."""
        url = f"{scheme}://{self.address()}:{CLIENT_PORT}"
        with Kv(self.lab.tls, timeout_s=(SETTLE_S, SETTLE_S)) as client:
            client.put(url, "orders", "written")
            _, stored = client.get(url, "orders")
        self.write_count += 1
        assert stored.version == self.write_count


@pytest.fixture
def cluster(tmp_path):
    with Lab(tmp_path / "lab", etcd=find_binary("3.5")) as lab:
        cluster = AttachedCluster(lab, lab.add_old_group(NAME, size=1))
        policy = attach_guide.filled_in(attach_guide.POLICY, {"ACCOUNT": ACCOUNT, "REGION": REGION})
        lab.client("iam").put_role_policy(RoleName=NAME, PolicyName="agent", PolicyDocument=policy)
        cluster.settle(1)

        cluster.deploy({})
        lab.wait_for(lambda: cluster.run_controller()["decision"] == "Settled", SETTLE_S, "the cluster's adoption")
        yield cluster


def move_to_https(cluster):
    cluster.deploy(TRANSITION)
    cluster.configure_agent("ETCD_TLS_TRANSITION=on")
    cluster.refresh()
    cluster.assert_writable("http")

    cluster.deploy(TRANSITION | HTTPS)
    cluster.configure_agent("ETCD_TLS_TRANSITION=on", *HTTPS_VARIABLES)
    cluster.refresh()
    cluster.assert_writable("https")

    cluster.deploy(HTTPS)
    cluster.configure_agent(*HTTPS_VARIABLES)
    cluster.refresh()
    cluster.assert_writable("https")


def test_a_group_moves_to_https_refuses_its_earlier_settings_and_replaces_its_ca(cluster, tmp_path):
    tls = cluster.lab.tls
    cluster.assert_writable("http")

    move_to_https(cluster)
    assert not answers_in_the_clear(cluster.address(), CLIENT_PORT)
    first_files = ClientFiles.below(shutil.copytree(tls.files.ca.parent, tmp_path / "first-files"))
    assert answers(cluster.address(), CLIENT_PORT, files=first_files)

    with pytest.raises(LabError, match="would delete its CA"):
        cluster.deploy({})
    tls.renew()
    assert tls.files.ca.read_bytes() == first_files.ca.read_bytes()
    cluster.assert_writable("https")

    for step in steps_to_replace_ca(1):
        cluster.deploy(HTTPS | step)
        cluster.refresh()
        cluster.assert_writable("https")
        tls.renew()
        cluster.assert_writable("https")
    assert not answers(cluster.address(), CLIENT_PORT, files=first_files)
