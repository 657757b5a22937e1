"""The manual lists the warnings that a healthy member logs at its start.

As in the systemd unit, the real agent runs with the hosts' variables, and real etcd gets those and the agent's file.
"""

import json
import re
import shutil
import subprocess
from contextlib import closing, contextmanager

import pytest
import requests

from etcd_aws_cdk.settings.etcd_versions import TESTED
from etcd_aws_cdk.settings.rules import read_settings
from etcd_aws_cdk.user_data.host_files import agent_environment
from lab.paths import ROOT
from lab.processes import free_ports
from lab.settings import PRODUCTION
from tests.contract.environment_file import read_environment_file
from tests.fakes.fake_host_aws import INSTANCE, FakeAwsServer
from tests.fakes.fake_signer_aws import RECORD, PkiAws
from tests.support.agent_host import AgentHost
from tests.support.agent_records import a_record, an_entry
from tests.support.real_etcd import V3, WAIT_S, eventually, find_binary, free_address
from tests.support.templates import HTTP

pytestmark = pytest.mark.real_etcd

SINGLE_PORT = "Running http and grpc server on single port"
DEPENDS_ON_TIMING = re.compile(
    r"took too long|request stats|slow fdatasync|sync duration of|waiting for ReadIndex|read index"
    r"|failed to publish local member|publish error|/health (false|error)|createTransport failed to connect"
)
CONTEXTS = {
    "3.4": {"etcd:etcd_version": TESTED["3.4"], "etcd:etcd_sha256": "0" * 64, "etcd:backup_interval_min": 0},
    **{version: {"etcd:etcd_version": TESTED[version]} for version in V3[1:]},
    "without TLS": HTTP,
    "production": PRODUCTION,
}


def documented_warnings():
    manual = (ROOT / "docs/monitoring.md").read_text("utf-8")
    section = manual.partition("### Warnings of a healthy member")[2].partition("\n#")[0]
    first_cells = re.findall(r"^\| (.*?) \|", section, re.MULTILINE)
    return re.findall(r"`(.*?)`", " ".join(first_cells))


def warnings_in(log):
    """Yield the messages above the level info. etcd 3.4 logs text, and later versions log JSON."""
    for line in log.splitlines():
        if line.startswith("{"):
            entry = json.loads(line)
            if entry["level"] != "info":
                yield entry["msg"]
        elif re.search(r" [WEC] \| |WARNING", line):
            yield line


@contextmanager
def configured_host(settings, root):
    """Yield the host of a new cluster's only member, after its agent has run. Only paths and addresses are ours."""
    address = free_address()
    entry = an_entry(peer_urls=[f"{settings.etcd_peer_scheme}://{address}:{settings.etcd_peer_port}"])
    entry["client_urls"] = [f"{settings.etcd_client_scheme}://{address}:{settings.etcd_client_port}"]
    document = {"instanceId": INSTANCE, "privateIp": address, "region": "us-east-1"}
    aws = PkiAws(document=document, parameters={RECORD: a_record(entry, state="new")})

    host = AgentHost(root, {})
    local_values = {
        "AWS_REGION": document["region"],
        "BACKUP_BUCKET": "backups",
        "ETCD_DATA_DIR": host.data_dir,
        "ETCD_PEERS_FILE": host.peers_file,
        "ETCD_PKI_DIR": root / "pki",
        "ETCD_USER": root.owner(),
    }
    for name, value in agent_environment(settings, "amd64").items():
        host.env[name] = str(local_values.get(name, value)).replace("//0.0.0.0:", "//127.0.0.1:")

    host.data_dir.parent.mkdir()
    with closing(FakeAwsServer(aws)):
        host.env |= {"AWS_ENDPOINT_URL": aws.url, "AWS_EC2_METADATA_SERVICE_ENDPOINT": aws.url}
        assert host.run() == 0
    try:
        yield host
    finally:
        shutil.rmtree(host.data_dir.parent)


def serves_reads(host, settings):
    port = settings.etcd_http_port or settings.etcd_client_port
    pki = host.root / "pki"
    with requests.Session() as session:
        session.trust_env = False
        if settings.uses_tls:
            session.verify = str(pki / "ca.crt")
            session.cert = (pki / "host.crt", pki / "host.key")
        url = f"{settings.etcd_client_scheme}://127.0.0.1:{port}/v3/kv/range"
        try:
            return session.post(url, json={"key": "YQ=="}, timeout=WAIT_S).ok
        except requests.ConnectionError:
            return False


def log_of_a_start(host, settings):
    """Run etcd until it has served a read through its JSON gateway, and return its log."""
    binary = find_binary(settings.etcd_version.rpartition(".")[0])
    variables = host.env | read_environment_file(host.peers_file)
    log = host.root / "etcd.log"
    with log.open("w") as output, subprocess.Popen([binary], env=variables, stderr=output, umask=0o077) as etcd:
        try:
            eventually(lambda: serves_reads(host, settings))
        finally:
            etcd.kill()
    return log.read_text()


def assert_only_the_agents_variables_are_unrecognized(log):
    """The manual calls this warning harmless. For any other variable, it would mean that a setting has no effect."""
    agent_source = "".join(path.read_text() for path in (ROOT / "bootstrap_agent/etcd_aws_agent").glob("*.py"))
    for name in re.findall(r"unrecognized environment variable.*?(ETCD_\w+)", log):
        assert f'"{name}"' in agent_source, f"neither etcd nor the agent knows {name}"


def warnings_at_start(context, root, *, has_http_port=False):
    """Return the warnings of a first start and a restart, except those that depend on timing."""
    client_port, http_port = free_ports(2)  # each member also listens on 127.0.0.1
    ports = {"etcd:etcd_client_port": client_port}
    if has_http_port:
        ports["etcd:etcd_http_port"] = http_port
    settings = read_settings({"etcd:auth": "manual"} | context | ports)

    with configured_host(settings, root) as host:
        log = log_of_a_start(host, settings) + log_of_a_start(host, settings)

    assert_only_the_agents_variables_are_unrecognized(log)
    return {warning for warning in warnings_in(log) if not DEPENDS_ON_TIMING.search(warning)}


def assert_documented(warnings):
    assert warnings, "etcd's log has an unknown format"
    documented = documented_warnings()
    missing = [warning for warning in warnings if not any(words in warning for words in documented)]
    assert not missing, "Correct the configuration, or explain these in docs/monitoring.md:\n" + "\n".join(missing)


@pytest.mark.parametrize("context", CONTEXTS.values(), ids=CONTEXTS)
def test_the_manual_lists_each_warning_of_a_healthy_member(context, tmp_path):
    assert_documented(warnings_at_start(context, tmp_path))


@pytest.mark.parametrize("version", V3[1:])
def test_the_http_port_ends_the_warning_about_a_single_port(version, tmp_path):
    warnings = warnings_at_start(CONTEXTS[version], tmp_path, has_http_port=True)

    assert_documented(warnings)
    assert SINGLE_PORT in documented_warnings()
    assert not any(SINGLE_PORT in warning for warning in warnings)
