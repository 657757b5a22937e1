"""TLS helpers for tests: handshakes with members, a search for leaked private keys, and a user's own CA."""

import base64
import json
import socket
import ssl
from collections.abc import Iterator

from cryptography import x509

from lab import Lab
from lab.client_tls import ClientFiles
from tests.support.agent_authority import Authority, key_pem, new_key

CLIENT_PORT = 2379
PEER_PORT = 2380
PRIVATE_KEY = "PRIVATE KEY"
_TIMEOUT_S = 60.0


def addresses(lab: Lab) -> dict[str, str]:
    """Return the private address of each running host of the cluster, by instance ID."""
    return {
        host["instance_id"]: host["address"]
        for host in lab.hosts()
        if host["group"] == lab.state.cluster and host["powered"]
    }


def served_certificate(lab: Lab, address: str, port: int) -> x509.Certificate:
    """Return the certificate that a member serves now, without verifying it."""
    context = _client_context(lab.tls.ready())
    with socket.create_connection((address, port), _TIMEOUT_S) as plain, context.wrap_socket(plain) as secured:
        certificate = secured.getpeercert(binary_form=True)
    assert certificate is not None
    return x509.load_der_x509_certificate(certificate)


def answers(address: str, port: int, *, files: ClientFiles | None, path: str = "/version") -> bool:
    """Whether a member serves a GET request over TLS to a client with this certificate, or without a certificate."""
    context = _client_context(files)
    try:
        with socket.create_connection((address, port), _TIMEOUT_S) as plain, context.wrap_socket(plain) as secured:
            return _is_get_served(secured, address, path)
    except ssl.SSLError, ConnectionError:
        return False


def answers_in_the_clear(address: str, port: int, path: str = "/version") -> bool:
    """Whether a member serves a GET request without TLS."""
    try:
        with socket.create_connection((address, port), _TIMEOUT_S) as plain:
            return _is_get_served(plain, address, path)
    except ConnectionError:
        return False


def _client_context(files: ClientFiles | None) -> ssl.SSLContext:
    """Return a context that does not verify the member. These tests check only whom the member accepts."""
    context = ssl.create_default_context()
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    if files is not None:
        context.load_cert_chain(files.certificate, files.key)
    return context


def _is_get_served(connection: socket.socket, address: str, path: str) -> bool:
    connection.sendall(f"GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n".encode())
    return connection.recv(64).startswith(b"HTTP/1.1 200")


def places_of_private_keys(lab: Lab) -> list[str]:
    """Return the resources and logs of the lab that contain a private key."""
    texts = [*_parameter_versions(lab), *_secret_versions(lab), *_configurations(lab), *_logs(lab)]
    return sorted({place for place, text in texts if PRIVATE_KEY in text})


def _parameter_versions(lab: Lab) -> Iterator[tuple[str, str]]:
    pages = lab.ssm.get_paginator("describe_parameters").paginate()
    names = [parameter["Name"] for page in pages for parameter in page["Parameters"]]
    for name in names:
        for page in lab.ssm.get_paginator("get_parameter_history").paginate(Name=name, WithDecryption=True):
            for version in page["Parameters"]:
                yield name, version["Value"]


def _secret_versions(lab: Lab) -> Iterator[tuple[str, str]]:
    secrets = lab.client("secretsmanager")
    for secret in secrets.list_secrets()["SecretList"]:
        for version_id in secret["SecretVersionsToStages"]:
            value = secrets.get_secret_value(SecretId=secret["ARN"], VersionId=version_id)
            yield secret["Name"], value.get("SecretString", "")


def _configurations(lab: Lab) -> Iterator[tuple[str, str]]:
    functions = lab.client("lambda").list_functions()["Functions"]
    yield "function's settings", json.dumps(functions, default=str)

    ec2 = lab.client("ec2")
    for template in ec2.describe_launch_templates()["LaunchTemplates"]:
        response = ec2.describe_launch_template_versions(
            LaunchTemplateId=template["LaunchTemplateId"], Versions=["$Latest"]
        )
        data = response["LaunchTemplateVersions"][0]["LaunchTemplateData"]
        yield "user data", base64.b64decode(data.get("UserData", "")).decode()


def _logs(lab: Lab) -> Iterator[tuple[str, str]]:
    yield "function's log", "\n".join(lab.function_log())
    for path in (*lab.directory.glob("*.log"), *lab.directory.glob("instances/*/*.log")):
        yield path.name, path.read_text(encoding="utf-8", errors="replace")


def write_material(files: ClientFiles, material: dict[str, str]) -> None:
    """Write the result of ``OwnPki.material`` to a client's files."""
    files.ca.parent.mkdir(parents=True, exist_ok=True)
    for path, name in ((files.ca, "ca"), (files.certificate, "cert"), (files.key, "key")):
        path.write_text(material[name], encoding="ascii")


class OwnPki(Authority):
    """A CA that the stack has not created."""

    def material(self, name: str, *addresses: str) -> dict[str, str]:
        """Issue a certificate for servers and clients, and return it as ``cert``, with its ``key`` and ``ca``.

        With an empty name, the certificate has no common name.
        """
        key = new_key()
        return {
            "ca": self.pem,
            "cert": self.issue(key.public_key(), name, addresses, until_s=86400),
            "key": key_pem(key),
        }

    def host(self, address: str) -> dict[str, str]:
        """Return the ``material`` for the host with this address."""
        return self.material(f"host {address}", address, "127.0.0.1")
