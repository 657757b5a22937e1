"""TLS helpers for tests: handshakes with members, a search for leaked private keys, and a user's own CA."""

from __future__ import annotations

import base64
import json
import socket
import ssl
from collections.abc import Iterator
from typing import Any

from cryptography import x509

from lab import Lab
from lab.client_tls import ClientFiles
from tests.support.agent_authority import Authority, key_pem, new_key

CLIENT_PORT, PEER_PORT = 2379, 2380
PRIVATE_KEY = "PRIVATE KEY"
_ANSWER_S = 60.0


def addresses(lab: Lab) -> dict[str, str]:
    """The private address of each host of the cluster that is on, by instance id."""
    return {
        each["instance_id"]: each["address"]
        for each in lab.hosts()
        if each["group"] == lab.state.cluster and each["powered"]
    }


def served_certificate(lab: Lab, address: str, port: int) -> x509.Certificate:
    """Return the certificate that a member serves now, without verifying it."""
    files, context = lab.tls.ready(), ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(files.certificate, files.key)
    with socket.create_connection((address, port), _ANSWER_S) as plain, context.wrap_socket(plain) as secured:
        shown = secured.getpeercert(binary_form=True)
    assert shown is not None
    return x509.load_der_x509_certificate(shown)


def answers(address: str, port: int, *, files: ClientFiles | None, path: str = "/version") -> bool:
    """Whether a member answers GET over TLS from a client with this certificate, or with none."""
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # only the member verifies here
    if files is not None:
        context.load_cert_chain(files.certificate, files.key)
    try:
        with socket.create_connection((address, port), _ANSWER_S) as plain, context.wrap_socket(plain) as secured:
            return _get(secured, address, path)
    except (ssl.SSLError, ConnectionError):
        return False


def answers_in_the_clear(address: str, port: int, path: str = "/version") -> bool:
    """Whether a member answers GET without TLS."""
    try:
        with socket.create_connection((address, port), _ANSWER_S) as plain:
            return _get(plain, address, path)
    except ConnectionError:
        return False


def _get(connection: socket.socket, address: str, path: str) -> bool:
    connection.sendall(f"GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n".encode())
    return connection.recv(64).startswith(b"HTTP/1.1 200")


def places_of_private_keys(lab: Lab) -> list[str]:
    """Return the resources and logs of the lab that contain a private key."""
    return sorted({place for place, text in _everything(lab) if PRIVATE_KEY in text})


def _everything(lab: Lab) -> Iterator[tuple[str, str]]:
    ssm, secrets = lab.ssm, lab.client("secretsmanager")
    for page in ssm.get_paginator("describe_parameters").paginate():
        for parameter in page["Parameters"]:
            history = ssm.get_paginator("get_parameter_history").paginate(Name=parameter["Name"], WithDecryption=True)
            for version in (each for kept in history for each in kept["Parameters"]):
                yield parameter["Name"], version["Value"]
    for secret in secrets.list_secrets()["SecretList"]:
        for version_id in secret["SecretVersionsToStages"]:
            value = secrets.get_secret_value(SecretId=secret["ARN"], VersionId=version_id)
            yield secret["Name"], value.get("SecretString", "")
    yield "function's log", "\n".join(lab.function_log())
    yield "function's settings", json.dumps(lab.client("lambda").list_functions()["Functions"], default=str)
    for template in lab.client("ec2").describe_launch_templates()["LaunchTemplates"]:
        versions = lab.client("ec2").describe_launch_template_versions(
            LaunchTemplateId=template["LaunchTemplateId"], Versions=["$Latest"]
        )
        data: dict[str, Any] = versions["LaunchTemplateVersions"][0]["LaunchTemplateData"]
        yield "user data", base64.b64decode(data.get("UserData", "")).decode()
    for path in (*lab.directory.glob("*.log"), *lab.directory.glob("instances/*/*.log")):
        yield path.name, path.read_text(encoding="utf-8", errors="replace")


def write_material(files: ClientFiles, material: dict[str, str]) -> None:
    """Write what ``OwnPki.material`` returns."""
    files.ca.parent.mkdir(parents=True, exist_ok=True)
    for path, name in ((files.ca, "ca"), (files.certificate, "cert"), (files.key, "key")):
        path.write_text(material[name], encoding="ascii")


class OwnPki(Authority):
    """A CA that the stack has not created."""

    def material(self, name: str, *addresses: str) -> dict[str, str]:
        """``ca``, ``cert`` and ``key`` of a certificate for server and client. An empty name gives no common name."""
        key = new_key()
        return {
            "ca": self.pem,
            "cert": self.issue(key.public_key(), name, addresses, until_s=86400),
            "key": key_pem(key),
        }

    def host(self, address: str) -> dict[str, str]:
        """``ca``, ``cert`` and ``key`` of a host with that address."""
        return self.material(f"host {address}", address, "127.0.0.1")
