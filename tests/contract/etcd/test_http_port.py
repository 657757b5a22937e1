"""Real etcd with a separate HTTP port, beside a member with a single port, as during a switch."""

import http.client
import json
import socket
import ssl
import time
from contextlib import ExitStack, closing
from datetime import timedelta
from typing import NamedTuple
from urllib.parse import urlsplit

import pytest

from etcd_aws_cdk.settings.etcd_versions import TESTED
from etcd_aws_cluster.api.symptoms import Symptom
from etcd_aws_cluster.certificates.ca import Subject
from etcd_aws_cluster.core.facts.releases import separates_ports_safely
from etcd_aws_cluster.etcd.client import EtcdClient
from etcd_aws_cluster.etcd.login import Login, User
from tests.support.pki import Pki, credentials
from tests.support.real_etcd import CLIENT_PORT, TIMEOUT, V3, RealEtcd, eventually, find_binary

pytestmark = pytest.mark.real_etcd

VERSIONS = [minor for minor in V3 if separates_ports_safely(TESTED[minor])]
HTTP_PORT = 2382
ONE_PORT = "one-port"
TWO_PORTS = "two-ports"
MEMBERS = [ONE_PORT, TWO_PORTS]
ROOT = User("root", "correct horse")
CONNECTIONS = 30
"""How a closed connection fails depends on a race between the client and the server, so the tests repeat it."""


class Cluster(NamedTuple):
    """The members, and the CA that they trust."""

    pki: Pki
    etcd: RealEtcd

    def address(self, member):
        return urlsplit(self.etcd.endpoint(member)).hostname


def client(tls, *, timeout=TIMEOUT, http_port=HTTP_PORT, **options):
    login = Login(lambda: ROOT)
    return EtcdClient(
        connect_timeout=timeout, read_timeout=timeout, tls=tls, login=login, http_port=http_port, **options
    )


def member_flags(pki, name, address):
    flags = {**pki.member_flags(name, address), "bcrypt-cost": "4"}
    if name == TWO_PORTS:
        flags["listen-client-http-urls"] = f"https://{address}:{HTTP_PORT}"
    return flags


@pytest.fixture(scope="module", params=VERSIONS)
def cluster(request, tmp_path_factory):
    """A cluster with one member of each kind, and with authentication."""
    directory = tmp_path_factory.mktemp("http-port")
    pki = Pki(directory / "pki")
    etcd = RealEtcd(find_binary(request.param), directory, tls=lambda name, address: member_flags(pki, name, address))
    with closing(etcd), client(pki.controller_tls()) as api:
        etcd.form(MEMBERS)
        eventually(lambda: all(api.read(etcd.endpoint(member)).is_linearizable for member in MEMBERS))

        root = {"name": ROOT.name, "user": ROOT.name, "password": ROOT.password, "role": "root"}
        for path in ("user/add", "role/add", "user/grant", "enable"):
            api.call(etcd.endpoint(ONE_PORT), f"/auth/{path}", root, TIMEOUT)
        eventually(lambda: api.read(etcd.endpoint(TWO_PORTS)).is_linearizable)
        yield Cluster(pki, etcd)


@pytest.mark.parametrize("member", MEMBERS)
def test_a_member_is_read_by_its_client_url(cluster, member):
    endpoint = cluster.etcd.endpoint(member)
    with client(cluster.pki.controller_tls()) as api:
        eventually(lambda: api.read(endpoint).is_linearizable)
        status = api.read(endpoint)
        metrics = api.read_metrics(endpoint)

    assert status.endpoint == endpoint
    assert status.certificate_ends_at is not None
    assert metrics.started_at


@pytest.mark.parametrize("tls_version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3], ids=["TLS 1.2", "TLS 1.3"])
def test_each_run_finds_the_http_port(cluster, tls_version):
    context = cluster.pki.controller_tls().separate_context()
    context.maximum_version = tls_version

    for _ in range(CONNECTIONS):
        with client(lambda: context) as api:
            assert api.versions(cluster.etcd.endpoint(TWO_PORTS)).supports_learners


def test_a_json_stream_comes_from_the_http_port(cluster):
    with client(cluster.pki.controller_tls()) as api, api.snapshot(cluster.etcd.endpoint(TWO_PORTS)) as parts:
        assert b"authUsers" in b"".join(parts)


def test_a_grpc_stream_comes_from_the_client_port(cluster):
    tls = cluster.pki.controller_tls()
    endpoint = cluster.etcd.endpoint(TWO_PORTS)

    with client(tls, grpc_tls=tls.separate_context) as api:
        messages = api.grpc_stream(endpoint, "Maintenance/Snapshot", b"", max_message_bytes=1024**2)
        assert b"authUsers" in b"".join(messages)


@pytest.fixture(params=["no certificate", "another CA", "expired"])
def rejected_context(request, cluster, tmp_path):
    """The TLS context of a client that trusts the members, and that they reject."""
    context = cluster.pki.anonymous_context()
    if request.param == "another CA":
        context.load_cert_chain(*Pki(tmp_path).files("client", Subject()))
    elif request.param == "expired":
        expired = credentials(cluster.pki.ca, now=time.time() - timedelta(days=2).total_seconds())
        (tmp_path / "expired.pem").write_text(expired.certificate + expired.key)
        context.load_cert_chain(tmp_path / "expired.pem")
    return context


@pytest.mark.parametrize(("member", "http_port"), [(ONE_PORT, 0), (ONE_PORT, HTTP_PORT), (TWO_PORTS, HTTP_PORT)])
def test_a_rejected_certificate_is_reported_as_without_the_setting(cluster, rejected_context, member, http_port):
    endpoint = cluster.etcd.endpoint(member)
    with client(lambda: rejected_context, http_port=http_port) as api:
        statuses = [api.read(endpoint) for _ in range(CONNECTIONS)]

    for status in statuses:
        assert status.symptom is None
        assert not status.is_running
        assert status.error.startswith(f"GET {endpoint}/version: SSL")


def test_the_http_port_demands_a_valid_client_certificate(cluster, rejected_context):
    with client(lambda: rejected_context, http_port=0) as api:
        assert "SSL" in api.read(f"https://{cluster.address(TWO_PORTS)}:{HTTP_PORT}").error


@pytest.mark.parametrize("path", ["/v3/kv/range", "/v3/auth/user/list"])
@pytest.mark.parametrize("common_name", ["", "root"])
@pytest.mark.parametrize("headers", [{}, {"Accept": "*/*"}], ids=["without Accept", "with Accept"])
def test_a_request_without_a_token_is_denied_as_on_a_single_port(cluster, path, common_name, headers):
    """Without the header Accept, the gateway's request runs as the user in the member's own certificate."""
    context = cluster.pki.anonymous_context()
    context.load_cert_chain(*cluster.pki.files("client", Subject(common_name)))

    def post(member, port):
        timeout_s = TIMEOUT.total_seconds()
        connection = http.client.HTTPSConnection(cluster.address(member), port, context=context, timeout=timeout_s)
        with closing(connection):
            connection.request("POST", path, json.dumps({"key": "YQ=="}), headers)
            response = connection.getresponse()
            return response.status, response.read()

    status, body = post(TWO_PORTS, HTTP_PORT)

    assert status in {400, 401, 403}
    assert (status, body) == post(ONE_PORT, CLIENT_PORT)


def test_a_member_whose_client_port_is_full_hangs_although_its_http_port_responds(tmp_path):
    """Etcd reserves 150 files, and lets each port use the others."""
    connection_limit = 20
    limited_etcd = tmp_path / "etcd"
    limited_etcd.write_text(f'#!/bin/sh\nulimit -n {150 + connection_limit}\nexec "{find_binary(VERSIONS[-1])}" "$@"\n')
    limited_etcd.chmod(0o755)
    pki = Pki(tmp_path / "pki")
    etcd = RealEtcd(limited_etcd, tmp_path, tls=lambda name, address: member_flags(pki, name, address))
    endpoint = etcd.endpoint(TWO_PORTS)
    address = urlsplit(endpoint).hostname

    with closing(etcd), ExitStack() as leaked:
        etcd.form([TWO_PORTS])
        with client(pki.controller_tls()) as api:
            eventually(lambda: api.read(endpoint).is_linearizable)
        for _ in range(connection_limit):
            leaked.enter_context(socket.create_connection((address, CLIENT_PORT)))

        with client(pki.controller_tls(), http_port=0) as api:
            assert api.read(f"https://{address}:{HTTP_PORT}").is_linearizable
        with client(pki.controller_tls(), timeout=timedelta(seconds=1)) as api:
            assert api.read(endpoint).symptom is Symptom.HANGS
