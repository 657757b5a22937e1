"""Real etcd with the certificates and the peers file that the agent writes: https, http, and both on one port."""

import itertools
import json
import socket
import ssl
import subprocess
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from cryptography.x509.oid import ExtendedKeyUsageOID

from lab.paths import etcd_version
from lab.processes import free_ports
from tests.contract.environment_file import read_environment_file
from tests.fakes.fake_host_aws import FakeAwsServer
from tests.fakes.fake_signer_aws import RECORD, SIGNER, PkiAws
from tests.support.agent_authority import Authority, key_pem, new_key
from tests.support.agent_host import AgentHost
from tests.support.agent_records import a_record, an_entry
from tests.support.http_json import fetch_json
from tests.support.real_etcd import V3, eventually, find_binary, free_address

pytestmark = pytest.mark.real_etcd

SECRET = "arn:aws:secretsmanager:us-east-1:123456789012:secret:etcd-{instance_id}-AbCdEf"
BEFORE_15495 = {*(f"3.4.{patch}" for patch in range(25)), *(f"3.5.{patch}" for patch in range(8))}
"""Versions in which serving http and https on one port fails for gRPC over http in some starts."""

HTTPS = {"ETCD_CLIENT_SCHEME": "https", "ETCD_PEER_SCHEME": "https"}
TIMEOUT_S = 30.0
UNANSWERED = (urllib.error.URLError, ConnectionError, TimeoutError, ssl.SSLError)


@dataclass
class Member:
    """One host, with its AWS and its etcd."""

    instance: str
    address: str
    host: AgentHost
    aws: PkiAws
    shown: str = "host"

    def context(self, *, with_certificate: bool = True) -> ssl.SSLContext:
        pki = Path(self.host.env["ETCD_PKI_DIR"])
        context = ssl.create_default_context(cafile=str(pki / "ca.crt"))
        if with_certificate:
            context.load_cert_chain(pki / f"{self.shown}.crt", pki / f"{self.shown}.key")
        return context

    def use_client_certificate(self, ca: Authority) -> None:
        """From now on, connect with a client's certificate in place of the host's."""
        key, pki = new_key(), Path(self.host.env["ETCD_PKI_DIR"])
        (pki / "client.key").write_text(key_pem(key))
        usages = (ExtendedKeyUsageOID.CLIENT_AUTH,)
        (pki / "client.crt").write_text(ca.issue(key.public_key(), "app", (), usages=usages))
        self.shown = "client"

    def http_status(self, port: int) -> int:
        """Return the status that etcd answers with on one of its ports."""
        with urllib.request.urlopen(
            f"https://{self.address}:{port}/version", timeout=TIMEOUT_S, context=self.context()
        ) as answer:
            return int(answer.status)

    @property
    def port(self) -> int:
        return int(self.host.env["ETCD_CLIENT_PORT"])

    def ask(
        self, path: str, body: dict[str, Any], *, scheme: str = "https", at: str = "", with_certificate: bool = True
    ) -> dict[str, Any]:
        url = f"{scheme}://{at or self.address}:{self.port}{path}"
        context = self.context(with_certificate=with_certificate) if scheme == "https" else None
        return dict(fetch_json(url, body, timeout_s=TIMEOUT_S, context=context))

    def put(self, *, scheme: str = "https") -> dict[str, Any]:
        return self.ask("/v3/kv/put", {"key": "YQ==", "value": "Yg=="}, scheme=scheme)

    def read(self, *, scheme: str = "https", at: str = "", with_certificate: bool = True) -> str:
        asked = {"key": "YQ=="}
        answer = self.ask("/v3/kv/range", asked, scheme=scheme, at=at, with_certificate=with_certificate)
        return str(answer["kvs"][0]["value"])


class CertifiedHosts:
    """Hosts that share a CA and a record."""

    def __init__(self, directory: Path, binary: Path) -> None:
        self.ca = Authority()
        self.version = etcd_version(binary)
        self._directory = directory
        self._binary = binary
        self._resources = ExitStack()
        self._parameters: dict[str, str] = {}
        self._numbers = itertools.count(1)

    def add(self, **env: str) -> Member:
        instance, address = f"i-0000000{next(self._numbers)}", free_address()
        document = {"instanceId": instance, "privateIp": address, "region": "us-east-1"}
        aws = PkiAws(document=document, ca=self.ca, parameters=self._parameters)
        self._resources.callback(FakeAwsServer(aws).close)
        root = self._directory / instance
        (root / "lib").mkdir(parents=True)
        env = {
            "CLUSTER_NAME": "etcd",
            "CERTIFICATE_SIGNER": SIGNER,
            "ETCD_PKI_DIR": str(root / "pki"),
            "ETCD_DATA_DIR": str(root / "lib" / "etcd"),
            "ETCD_PEERS_FILE": str(root / "sysconfig" / "etcd-peers"),
            "ETCD_LISTEN_LOOPBACK": "off",
            "ETCD_CLIENT_PORT": "2379",
            "AGENT_DEADLINE_S": "60",
            "AWS_ENDPOINT_URL": aws.url,
            "AWS_EC2_METADATA_SERVICE_ENDPOINT": aws.url,
            **env,
        }
        return Member(instance, address, AgentHost(root, env), aws)

    def publish(self, members: list[Member], *, peer: str, client: str) -> None:
        entries = [an_entry(m.instance, address=m.address, peer_urls=[f"{peer}://{m.address}:2380"]) for m in members]
        for member, entry in zip(members, entries, strict=True):
            entry["client_urls"] = [f"{client}://{member.address}:{member.port}"]
        self._parameters[RECORD] = a_record(*entries, state="new")

    def start(self, member: Member) -> None:
        env = {**read_environment_file(member.host.peers_file), "ETCD_DATA_DIR": str(member.host.data_dir)}
        log = self._resources.enter_context((member.host.root / "etcd.log").open("ab"))
        process = subprocess.Popen([self._binary], env=env, stdout=log, stderr=log, stdin=subprocess.DEVNULL)
        self._resources.callback(process.wait, 60)
        self._resources.callback(process.kill)

    def close(self) -> None:
        self._resources.close()


@pytest.fixture(params=V3)
def hosts(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[CertifiedHosts]:
    hosts = CertifiedHosts(tmp_path, find_binary(request.param))
    yield hosts
    hosts.close()


def answered[T](ask: Callable[[], T]) -> T:
    """Return the first answer; etcd needs a moment to start."""

    def attempt() -> T | None:
        try:
            return ask()
        except UNANSWERED:
            return None

    answer = eventually(attempt)
    assert answer is not None
    return answer


def test_three_hosts_form_a_cluster_that_refuses_clients_without_a_certificate(hosts: CertifiedHosts) -> None:
    members = [hosts.add(**HTTPS) for _ in range(3)]
    hosts.publish(members, peer="https", client="https")

    assert [member.host.run() for member in members] == [0, 0, 0]
    for member in members:
        hosts.start(member)

    answered(members[0].put)
    assert [answered(m.read) for m in members] == ["Yg=="] * 3
    listed = members[1].ask("/v3/cluster/member/list", {})["members"]
    assert {m["name"] for m in listed} == {m.instance for m in members}
    with pytest.raises(UNANSWERED):
        members[0].read(with_certificate=False)
    with pytest.raises(UNANSWERED):
        members[0].read(scheme="http")
    assert members[0].http_status(2380) == 200
    members[0].use_client_certificate(hosts.ca)
    assert members[0].http_status(2379) == 200
    with pytest.raises(UNANSWERED):
        members[0].http_status(2380)


def test_hosts_with_and_without_the_check_of_peer_names_form_a_cluster(hosts: CertifiedHosts) -> None:
    """This happens during the rollout that switches the check on."""
    members = [hosts.add(**HTTPS, ETCD_PEER_CN_CHECK=check) for check in ("off", "on", "on")]
    hosts.publish(members, peer="https", client="https")
    for member in members:
        assert member.host.run() == 0
        hosts.start(member)

    answered(members[0].put)

    assert [answered(m.read) for m in members] == ["Yg=="] * 3
    members[0].use_client_certificate(hosts.ca)
    assert members[0].http_status(2380) == 200  # without the check, a client reaches the peer port


def test_etcd_takes_a_renewed_certificate_without_a_restart(hosts: CertifiedHosts) -> None:
    member = hosts.add(ETCD_CLIENT_SCHEME="https", ETCD_PEER_SCHEME="https")
    hosts.publish([member], peer="https", client="https")
    assert member.host.run() == 0
    hosts.start(member)
    answered(member.put)

    assert member.host.run("certificate") == 0

    renewed = (Path(member.host.env["ETCD_PKI_DIR"]) / "host.crt").read_text()
    with (
        socket.create_connection((member.address, member.port), timeout=TIMEOUT_S) as plain,
        member.context().wrap_socket(plain, server_hostname=member.address) as served,
    ):
        assert served.getpeercert(binary_form=True) == ssl.PEM_cert_to_DER_cert(renewed)
    assert member.read() == "Yg=="


@pytest.mark.parametrize(
    ("start", "line_end"),
    [("\ufeff", "\n"), ("", "\r\r\n"), ("", "\u00a0\n")],
    ids=["byte order mark", "CR CR LF", "no-break space"],
)
def test_etcd_serves_own_certificates_that_were_stored_with_invisible_characters(hosts, start, line_end):
    """OpenSSL skips these characters, so only etcd shows whether the files are usable."""
    member = hosts.add(**HTTPS, CERTIFICATE_SIGNER="", HOST_TLS_SOURCE="ssm:/pki")
    key = new_key()
    certificate = hosts.ca.issue(key.public_key(), member.instance, (member.address, "127.0.0.1"))
    fields = {"ca": hosts.ca.pem, "cert": certificate, "key": key_pem(key)}
    member.aws.parameters["/pki"] = json.dumps(
        {name: start + pem.replace("\n", line_end) for name, pem in fields.items()}
    )
    hosts.publish([member], peer="https", client="https")

    assert member.host.run() == 0
    hosts.start(member)

    answered(member.put)
    assert member.read() == "Yg=="


def test_a_running_etcd_accepts_a_new_intermediate_ca_but_no_new_root(hosts):
    member = hosts.add(**HTTPS, CERTIFICATE_SIGNER="", HOST_TLS_SOURCE="ssm:/pki")

    def renew_with_new_issuer(root):
        issuer = Authority("issuer", root=root)
        key = new_key()
        certificate = issuer.issue(key.public_key(), member.instance, (member.address, "127.0.0.1"))
        fields = {"ca": root.pem, "cert": certificate + issuer.pem, "key": key_pem(key)}
        member.aws.parameters["/pki"] = json.dumps(fields)
        assert member.host.run("certificate") == 0

    renew_with_new_issuer(hosts.ca)
    hosts.publish([member], peer="https", client="https")
    assert member.host.run() == 0
    hosts.start(member)
    answered(member.put)

    renew_with_new_issuer(Authority("next root"))
    with pytest.raises(UNANSWERED):
        member.read()

    renew_with_new_issuer(hosts.ca)
    assert member.read() == "Yg=="


def test_during_the_migration_to_https_one_port_serves_both_schemes(hosts: CertifiedHosts) -> None:
    if hosts.version in BEFORE_15495:
        pytest.skip(f"not run: etcd {hosts.version} has https://github.com/etcd-io/etcd/issues/15495")
    (port,) = map(str, free_ports(1))
    member = hosts.add(
        ETCD_TLS_TRANSITION="on",
        ETCD_PEER_SCHEME="https",
        ETCD_PEER_CN_CHECK="on",
        ETCD_LISTEN_LOOPBACK="on",
        ETCD_CLIENT_PORT=port,
    )
    hosts.publish([member], peer="https", client="http")
    assert member.host.run() == 0
    hosts.start(member)

    answered(member.put)

    for at in (member.address, "127.0.0.1"):
        assert (member.read(at=at), member.read(at=at, scheme="http")) == ("Yg==", "Yg==")
        with pytest.raises(UNANSWERED):
            member.read(at=at, with_certificate=False)
    assert member.ask("/v3/cluster/member/list", {})["members"][0]["clientURLs"] == [
        f"http://{member.address}:{member.port}"
    ]


def test_where_urls_are_http_certificates_do_no_harm(hosts: CertifiedHosts) -> None:
    member = hosts.add(ETCD_PEER_CN_CHECK="on")
    hosts.publish([member], peer="http", client="http")
    assert member.host.run() == 0
    hosts.start(member)

    answered(lambda: member.put(scheme="http"))

    assert member.host.peers_variables()["ETCD_CLIENT_CERT_AUTH"] == "true"
    assert member.read(scheme="http") == "Yg=="
    with pytest.raises(UNANSWERED):
        member.read()


def test_a_proxy_with_own_certificates_reaches_a_cluster_that_requires_them(hosts: CertifiedHosts) -> None:
    own = {
        "CERTIFICATE_SIGNER": "",
        "HOST_TLS_SOURCE": SECRET,
        "ETCD_CLIENT_SCHEME": "https",
        "ETCD_PEER_SCHEME": "https",
    }
    member, proxy = hosts.add(**own), hosts.add(**own, PROXY_ASG="etcd")
    for each in (member, proxy):
        key = new_key()
        certificate = hosts.ca.issue(key.public_key(), each.instance, (each.address, "127.0.0.1"))
        material = {"ca": hosts.ca.pem, "cert": certificate, "key": key_pem(key)}
        each.aws.secrets[SECRET.replace("{instance_id}", each.instance)] = json.dumps(material)
    hosts.publish([member], peer="https", client="https")
    assert (member.host.run(), proxy.host.run()) == (0, 0)
    assert proxy.host.peers_variables()["ETCD_PROXY"] == "on"
    if hosts.version >= "3.6":
        pytest.skip("not run: etcd 3.6 and newer have no proxy")
    hosts.start(member)
    answered(member.put)

    hosts.start(proxy)

    assert answered(proxy.read) == "Yg=="
