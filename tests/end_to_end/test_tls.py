"""While clients write, one cluster moves to https, renews its certificates and replaces its CA.

Before that, the functions' password is changed while the cluster uses http, where no certificate repairs their login.
"""

import itertools
import json
from collections.abc import Iterator
from pathlib import Path

import pytest
from cryptography import x509

from etcd_aws_agent.errors import ExitCode
from lab import Lab
from lab.client_tls import ClientFiles
from lab.clients import Clients
from lab.paths import LabError
from tests.end_to_end.functions_secret import FunctionsSecret, discard_function_processes
from tests.end_to_end.tls import (
    CLIENT_PORT,
    OwnPki,
    addresses,
    answers,
    answers_in_the_clear,
    served_certificate,
    write_material,
)
from tests.support.lab_harness import SETTINGS, SETTLE_S, LabHarness

pytestmark = [pytest.mark.end_to_end, pytest.mark.real_etcd, pytest.mark.timeout(900)]

# Over http no certificate names a user, so the administrator needs a password.
ADMINISTRATOR = json.loads(SETTINGS["etcd:clients"])[0] | {"password": True}
HTTP = {"etcd_client_scheme": "http", "etcd_peer_scheme": "http", "clients": json.dumps([ADMINISTRATOR])}
BOTH_CAS = {"ca_trusted": "1,2"}


class RedeployedCluster:
    """The cluster that these tests deploy again and again."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab

    def deploy(self, **changes: str) -> None:
        """Deploy with these settings in place of the earlier ones. This replaces the instances."""
        self.lab.deploy({**SETTINGS, **{f"etcd:{key}": value for key, value in changes.items()}})
        self.lab.wait_in_service(3, SETTLE_S)

    def urls(self) -> list[str]:
        """Return an https and an http URL for each member, because the scheme changes during the tests."""
        found = itertools.product(addresses(self.lab).values(), ("https", "http"))
        return [f"{scheme}://{address}:{CLIENT_PORT}" for address, scheme in found]

    def wait_for_srv_records(self, services):
        """Wait until exactly these services have an SRV record."""

        def published():
            return {name.partition(".")[0] for name, kind in LabHarness(self.lab).dns_records() if kind == "SRV"}

        self.lab.wait_for(lambda: published() == services, SETTLE_S, f"SRV records for exactly {sorted(services)}")

    def certificates(self) -> list[x509.Certificate]:
        """The certificates that members show clients now."""
        return [served_certificate(self.lab, each, CLIENT_PORT) for each in addresses(self.lab).values()]

    def serial_numbers(self) -> set[int]:
        return {certificate.serial_number for certificate in self.certificates()}

    def issuers(self) -> set[str]:
        """The CAs that have issued the members' certificates."""
        return {each.issuer.rfc4514_string() for each in self.certificates()}

    def etcd_pids(self) -> dict[str, str]:
        """The process ids of the etcds, by instance id."""
        return {each: (self.lab.folder(each) / "etcd.pid").read_text().split()[0] for each in self.lab.instances()}


@pytest.fixture(scope="module")
def foreign_ca() -> OwnPki:
    """A CA that is not the cluster's."""
    return OwnPki()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, foreign_ca: OwnPki) -> Iterator[RedeployedCluster]:
    """Three instances in service, by http."""
    with Lab(tmp_path_factory.mktemp("lab")) as lab:
        # Permission to write parameters must not be enough to add a trusted CA.
        bundle = foreign_ca.material("any")["ca"]
        lab.ssm.put_parameter(Name="/etcd-aws-cluster/etcd/ca-bundle", Value=bundle, Type="String")
        made = RedeployedCluster(lab)
        made.deploy(**HTTP)
        yield made


@pytest.fixture
def clients(cluster: RedeployedCluster) -> Iterator[Clients]:
    """A client that writes all the time; at the end no acknowledged write is lost."""
    with Clients(cluster.urls, cluster.lab.tls) as writing:
        yield writing
    assert writing.problems() == []


def invoke_backup_function(lab, event):
    return json.load(lab.client("lambda").invoke(FunctionName="etcd-backup-etcd", Payload=json.dumps(event))["Payload"])


def test_with_http_a_cluster_starts_after_the_functions_password_has_changed(cluster):
    lab = cluster.lab
    secret = FunctionsSecret(lab)
    old_password = secret.password()
    lab.run_now(SETTLE_S)  # this run enables authentication, unless an earlier one has
    lab.etcdctl.run("put", "orders", "before the stop")
    lab.etcd_aws("stop", "--yes")

    secret.change_password()
    discard_function_processes(lab)
    restore_test = invoke_backup_function(lab, {"drill": True})
    lab.etcd_aws("start")

    assert restore_test.get("outcome") == "passed", restore_test
    assert lab.etcdctl.run("get", "orders", "--print-value-only").strip() == "before the stop"
    assert secret.is_accepted(secret.password())
    assert not secret.is_accepted(old_password)


def test_with_http_a_snapshot_passes_the_verification_until_the_second_password_change(cluster):
    secret = FunctionsSecret(cluster.lab)
    (snapshot,) = json.loads(cluster.lab.etcd_aws("backup", "-o", "json"))

    secret.change_password()
    secret.wait_until_applied()
    verdict = invoke_backup_function(cluster.lab, {"check": snapshot})
    assert (verdict["risks"], verdict["skipped"]) == ([], [])

    secret.change_password()
    secret.wait_until_applied()
    assert "a different password" in invoke_backup_function(cluster.lab, {"check": snapshot})["problem"]


def test_with_http_one_bad_edit_is_harmless_and_the_status_names_the_steps_that_undo_two(cluster):
    lab = cluster.lab
    secret = FunctionsSecret(lab)
    working_version = secret.version()
    old_password = secret.password()
    steps = "docs/users.md#undo-an-edit-of-the-functions-secret"

    secret.store("hunter2")
    discard_function_processes(lab)
    lab.run_now(SETTLE_S)
    lab.etcd_aws("backup")
    status = lab.try_etcd_aws("status").stdout
    assert f"the secret {secret.name} is not a JSON object" in status
    assert steps in status
    assert "unhealthy:" not in status

    secret.store("hunter2, once more")
    status = lab.try_etcd_aws("status").stdout
    assert [line for line in status.splitlines() if "unhealthy:" in line and steps in line]
    assert "hunter2" not in status + "".join(lab.function_log())

    secret.make_current(working_version)
    secret.change_password()
    discard_function_processes(lab)
    secret.wait_until_applied()
    assert not secret.is_accepted(old_password)
    lab.wait_for(lambda: steps not in lab.try_etcd_aws("status").stdout, SETTLE_S, "a status without the problem")


@pytest.mark.usefixtures("clients")
def test_a_cluster_goes_from_http_to_https_under_writes(cluster: RedeployedCluster) -> None:
    # The last step also trusts the next CA.
    steps = [
        (HTTP | {"tls_transition": "true"}, {"_etcd-client"}),
        ({"tls_transition": "true"}, {"_etcd-client", "_etcd-client-ssl"}),
        (BOTH_CAS, {"_etcd-client-ssl"}),
    ]
    for step, services in steps:
        cluster.deploy(**step)
        cluster.wait_for_srv_records(services)
        for address in addresses(cluster.lab).values():
            assert answers(address, CLIENT_PORT, files=cluster.lab.tls.ready())
            assert answers_in_the_clear(address, CLIENT_PORT) is ("tls_transition" in step)


def test_no_member_trusts_a_ca_from_parameter_store(
    cluster: RedeployedCluster, foreign_ca: OwnPki, tmp_path: Path
) -> None:
    files = ClientFiles.below(tmp_path)
    write_material(files, foreign_ca.material("root"))
    for address in addresses(cluster.lab).values():
        assert answers(address, CLIENT_PORT, files=cluster.lab.tls.ready())
        assert not answers(address, CLIENT_PORT, files=files)


@pytest.mark.usefixtures("clients")
def test_certificates_are_renewed_without_a_restart_of_etcd_even_after_a_failed_attempt(cluster):
    lab = cluster.lab
    pids = cluster.etcd_pids()
    old_serial_numbers = cluster.serial_numbers()
    journal_start = lab.newest_transition()
    # Only the signer makes this call.
    lab.control.tell("/faults", action="autoscaling:DescribeAutoScalingInstances", count=1, code="AccessDenied")

    lab.renew_certificates()
    try:
        lab.wait_for(lambda: cluster.serial_numbers().isdisjoint(old_serial_numbers), SETTLE_S, "new certificates")
    except LabError as error:
        for log in lab.directory.glob("instances/*/renew.log"):
            error.add_note(f"{log.parent.name}:\n{log.read_text()}")
        raise

    exit_codes = {event["code"] for event in lab.transitions(after=journal_start) if event["to"] == "renewed"}
    assert exit_codes - {0} == {ExitCode.NO_CERTIFICATE}
    assert cluster.etcd_pids() == pids


@pytest.mark.usefixtures("clients")
def test_the_ca_is_replaced_under_writes(cluster: RedeployedCluster) -> None:
    first, second = "CN=etcd CA 1,O=etcd", "CN=etcd CA 2,O=etcd"
    assert cluster.issuers() == {first}
    cluster.deploy(**BOTH_CAS, ca_signing="2")
    assert cluster.issuers() == {second}

    cluster.lab.tls.renew()
    cluster.deploy(ca_trusted="2", ca_signing="2")
    assert cluster.issuers() == {second}
