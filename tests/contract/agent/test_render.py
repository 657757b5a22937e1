"""/etc/sysconfig/etcd-peers: etcd needs nothing else, and units written for the bash container still understand it."""

import json
import subprocess
import time
import urllib.error
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from lab.processes import free_ports
from tests.contract.environment_file import read_environment_file
from tests.fakes.fake_host_aws import FakeAws, FakeAwsServer, parameter
from tests.support.agent_host import AgentHost
from tests.support.agent_records import INITIAL_CLUSTER_TOKEN, a_record, an_entry
from tests.support.http_json import fetch_json
from tests.support.real_etcd import find_binary

ADDRESS = "127.77.0.4"
INSTANCE = "i-0a1b2c3d"
READY_WITHIN_S = 60.0

Publish = Callable[..., None]


@pytest.fixture
def aws() -> Iterator[FakeAws]:
    fake = FakeAws(document={"instanceId": INSTANCE, "privateIp": ADDRESS, "region": "us-east-1"})
    server = FakeAwsServer(fake)
    yield fake
    server.close()


@pytest.fixture
def host(tmp_path: Path, aws: FakeAws) -> AgentHost:
    client_port, peer_port = map(str, free_ports(2))
    env = {
        "CLUSTER_NAME": "etcd",
        "ETCD_DATA_DIR": str(tmp_path / "lib" / "etcd"),
        "ETCD_PEERS_FILE": str(tmp_path / "sysconfig" / "etcd-peers"),
        "ETCD_CLIENT_PORT": client_port,
        "ETCD_SERVER_PORT": peer_port,
        "AGENT_DEADLINE_S": "60",
        "AWS_ENDPOINT_URL": aws.url,
        "AWS_EC2_METADATA_SERVICE_ENDPOINT": aws.url,
    }
    (tmp_path / "lib").mkdir()
    return AgentHost(tmp_path, env)


@pytest.fixture
def publish(host: AgentHost, aws: FakeAws) -> Publish:
    """Publish a record with this host in it."""

    def write(*, state: str, started: bool) -> None:
        entry = an_entry(INSTANCE, started=started, peer_urls=[f"http://{ADDRESS}:{host.env['ETCD_SERVER_PORT']}"])
        entry["client_urls"] = [f"http://{ADDRESS}:{host.env['ETCD_CLIENT_PORT']}"]
        aws.ssm = [parameter(a_record(entry, state=state))]

    return write


def test_the_containers_keys_come_first_in_its_order_and_with_its_quotes(host: AgentHost, publish: Publish) -> None:
    publish(state="new", started=False)

    assert host.run() == 0

    first_lines = host.peers_file.read_text().splitlines()[:4]
    assert first_lines == [
        "ETCD_INITIAL_CLUSTER_STATE=new",
        f"ETCD_NAME={INSTANCE}",
        f'ETCD_INITIAL_CLUSTER="{INSTANCE}=http://{ADDRESS}:{host.env["ETCD_SERVER_PORT"]}"',
        "ETCD_PROXY=off",
    ]


def test_systemd_and_the_shell_read_the_same_values(host: AgentHost, publish: Publish) -> None:
    publish(state="new", started=False)
    host.run()

    command = ["sh", "-c", 'set -a; . "$1"; exec /usr/bin/env', "sh", str(host.peers_file)]
    shell = subprocess.run(command, env={}, capture_output=True, text=True, check=True)

    sourced = dict(line.split("=", 1) for line in shell.stdout.splitlines() if line.startswith("ETCD_"))
    assert sourced == read_environment_file(host.peers_file)


@contextmanager
def etcd_running(host: AgentHost, *flags: str, binary: Path | None = None) -> Iterator[Path]:
    """Run a real etcd with the file's variables, and yield the path of its log."""
    binary = binary or find_binary("3.5")
    environment = {**read_environment_file(host.peers_file), "ETCD_DATA_DIR": str(host.data_dir)}
    log = host.root / "etcd.log"
    with log.open("ab") as output:
        process = subprocess.Popen([binary, *flags], env=environment, stdout=output, stderr=output)
        try:
            yield log
        finally:
            process.terminate()
            process.wait(timeout=60)


def ask(host: AgentHost, path: str, body: dict[str, Any]) -> dict[str, Any]:
    """Ask etcd on its private address, waiting until it serves."""
    url = f"http://{ADDRESS}:{host.env['ETCD_CLIENT_PORT']}{path}"
    until = time.monotonic() + READY_WITHIN_S
    while True:
        try:
            return dict(fetch_json(url, body, timeout_s=30))
        except urllib.error.URLError, ConnectionError, TimeoutError:
            if time.monotonic() > until:
                raise
            time.sleep(0.05)


@pytest.mark.real_etcd
def test_a_stock_etcd_forms_a_cluster_from_nothing_but_the_file(host: AgentHost, publish: Publish) -> None:
    publish(state="new", started=False)
    assert host.run() == 0

    with etcd_running(host) as log:
        ask(host, "/v3/kv/put", {"key": "YQ==", "value": "Yg=="})
        (member,) = ask(host, "/v3/cluster/member/list", {})["members"]

    assert member["name"] == INSTANCE
    assert member["peerURLs"] == [f"http://{ADDRESS}:{host.env['ETCD_SERVER_PORT']}"]
    assert member["clientURLs"] == [f"http://{ADDRESS}:{host.env['ETCD_CLIENT_PORT']}"]
    said = log.read_text()
    assert INITIAL_CLUSTER_TOKEN in said
    assert "unrecognized environment variable" not in said


@pytest.mark.real_etcd
def test_etcd_restarts_with_its_data_before_and_after_the_record_knows_it(host: AgentHost, publish: Publish) -> None:
    publish(state="new", started=False)
    assert host.run() == 0
    with etcd_running(host):
        ask(host, "/v3/kv/put", {"key": "YQ==", "value": "Yg=="})

    for state, started in (("new", False), ("existing", True)):
        publish(state=state, started=started)
        assert host.run() == 0
        assert host.peers_variables()["ETCD_INITIAL_CLUSTER_STATE"] == state
        with etcd_running(host):
            assert ask(host, "/v3/kv/range", {"key": "YQ=="})["kvs"][0]["value"] == "Yg=="


@pytest.mark.real_etcd
def test_data_of_another_incarnation_does_not_keep_a_new_member_from_starting(
    host: AgentHost, publish: Publish
) -> None:
    publish(state="new", started=False)
    assert host.run() == 0
    with etcd_running(host):
        ask(host, "/v3/kv/put", {"key": "YQ==", "value": "Yg=="})
    host.write_marker(incarnation="g0")
    host.peers_file.unlink()  # an image that was made of a member has its data, and a file that names that member

    assert host.run() == 0

    with etcd_running(host):
        assert "kvs" not in ask(host, "/v3/kv/range", {"key": "YQ=="})
    assert len(host.wal_files()) == 2


@pytest.mark.real_etcd
def test_a_unit_that_sets_urls_by_flags_works_with_the_minimal_keys(host: AgentHost, publish: Publish) -> None:
    host.env["ETCD_PEERS_KEYS"] = "minimal"
    publish(state="new", started=False)
    assert host.run() == 0
    client, peer = (f"http://{ADDRESS}:{host.env[port]}" for port in ("ETCD_CLIENT_PORT", "ETCD_SERVER_PORT"))
    client_flags = (f"--listen-client-urls={client}", f"--advertise-client-urls={client}")
    peer_flags = (f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}")

    # With all keys etcd would end here: "conflicting environment variable is shadowed by corresponding flag".
    with etcd_running(host, *client_flags, *peer_flags):
        (member,) = ask(host, "/v3/cluster/member/list", {})["members"]

    assert (member["name"], member["peerURLs"]) == (INSTANCE, [peer])


@pytest.mark.real_etcd
def test_a_proxy_finds_its_cluster_though_all_members_that_it_knew_are_gone(
    host: AgentHost, aws: FakeAws, publish: Publish, tmp_path: Path
) -> None:
    etcd = find_binary("3.5")  # the last with a proxy
    publish(state="new", started=False)
    assert host.run() == 0
    publish(state="existing", started=True)
    (port,) = free_ports(1)
    proxy = AgentHost(tmp_path / "proxy", {**host.env, "PROXY_ASG": "etcd", "ETCD_CLIENT_PORT": str(port)})
    proxy.env["ETCD_PEERS_FILE"] = str(proxy.peers_file)
    proxy.env["ETCD_DATA_DIR"] = str(proxy.data_dir)
    known = proxy.data_dir / "proxy" / "cluster"
    known.parent.mkdir(parents=True)
    known.write_text(json.dumps({"PeerURLs": [f"http://{ADDRESS}:1"]}))

    assert proxy.run() == 0

    with etcd_running(host, binary=etcd), etcd_running(proxy, binary=etcd):
        (member,) = ask(proxy, "/v3/cluster/member/list", {})["members"]
    assert member["name"] == INSTANCE
