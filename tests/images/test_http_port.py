"""A whole instance with ``etcd_http_port``."""

import json

import pytest
from cryptography.x509.oid import ExtendedKeyUsageOID

from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED
from tests.fakes.fake_host_aws import ADDRESS, parameter
from tests.images.instance import TLS
from tests.images.machine import eventually
from tests.support.agent_authority import Authority, key_pem, new_key
from tests.support.agent_records import a_record, an_entry

pytestmark = pytest.mark.debian_root

CLIENT_PORT = 2379
HTTP_PORT = 2382
TRUST = ("--cacert", "/etc/etcd/pki/ca.crt")


def client_certificate(machine, authority):
    """Put a certificate of this CA on the machine, and return its options for curl and etcdctl."""
    key = new_key()
    certificate = authority.issue(key.public_key(), "app", (), usages=(ExtendedKeyUsageOID.CLIENT_AUTH,))
    path = f"srv/{authority.name}.pem"
    (machine.root / path).write_text(certificate + key_pem(key))
    return "--cert", f"/{path}", "--key", f"/{path}"


def put_over_grpc(machine, *options):
    return machine.run("etcdctl", f"--endpoints=https://{ADDRESS}:{CLIENT_PORT}", *TRUST, *options, "put", "a", "b")


def get_as_json(machine, port, *options):
    url = f"https://{ADDRESS}:{port}/v3/kv/range"
    return machine.run("curl", "--fail", "--no-progress-meter", *TRUST, *options, "--data", '{"key": "YQ=="}', url)


def test_an_instance_serves_grpc_and_json_on_their_ports_and_both_demand_a_certificate(instance):
    machine = instance.machine
    entry = an_entry() | {"client_urls": [f"https://{ADDRESS}:{CLIENT_PORT}"]}
    instance.cloud.ssm = [parameter(a_record(entry, state="new"))]
    instance.use_etcd(RECOMMENDED)
    instance.set_user_data(**TLS, etcd_version=RECOMMENDED, etcd_http_port=str(HTTP_PORT))
    trusted = client_certificate(machine, instance.cloud.signer.ca)
    foreign = client_certificate(machine, Authority("foreign"))

    machine.power_on()

    eventually(lambda: machine.unit_is("etcd.service", "active"), "etcd", lambda: machine.journal("etcd.service"))
    put = put_over_grpc(machine, *trusted, "--dial-timeout=1m", "--command-timeout=1m")
    assert put.returncode == 0, put.stderr
    get = get_as_json(machine, HTTP_PORT, *trusted)
    assert get.returncode == 0, get.stderr
    assert json.loads(get.stdout)["kvs"][0]["value"] == "Yg=="

    assert get_as_json(machine, CLIENT_PORT, *trusted).returncode != 0
    for certificate in ((), foreign):
        assert put_over_grpc(machine, *certificate).returncode != 0
        assert get_as_json(machine, HTTP_PORT, *certificate).returncode != 0
