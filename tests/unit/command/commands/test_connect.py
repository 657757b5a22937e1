"""To which member ``etcd-aws connect`` opens its tunnel. test_credentials.py runs the tunnel."""

import json
import os
import re
import sys
import threading
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace
from unittest.mock import MagicMock, Mock

import pytest
from botocore.credentials import AssumeRoleProvider

from etcd_aws.__main__ import main
from etcd_aws.client.functions import Function
from etcd_aws.commands import connect
from tests.support.statuses import oldest_status

CONFIG = """
[profile user]
aws_access_key_id = user
aws_secret_access_key = secret
mfa_serial = arn:aws:iam::111122223333:mfa/user

[profile role]
source_profile = user
role_arn = arn:aws:iam::111122223333:role/admin

[profile mfa]
source_profile = user
role_arn = arn:aws:iam::111122223333:role/admin
mfa_serial = arn:aws:iam::111122223333:mfa/user

[profile chained]
source_profile = mfa
role_arn = arn:aws:iam::111122223333:role/operator

[profile process]
credential_process = echo '{"Version": 1, "AccessKeyId": "process", "SecretAccessKey": "secret"}'
mfa_serial = arn:aws:iam::111122223333:mfa/user
"""

ASSUMED_ROLE = """<AssumeRoleResponse><AssumeRoleResult><Credentials>
<AccessKeyId>assumed</AccessKeyId><SecretAccessKey>secret</SecretAccessKey><SessionToken>token</SessionToken>
<Expiration>2099-01-01T00:00:00Z</Expiration>
</Credentials></AssumeRoleResult></AssumeRoleResponse>"""

AWS_CLI = """
import argparse, json, os, re, socket, sys, time
import botocore.session

parser = argparse.ArgumentParser()
parser.add_argument("--profile")
parser.add_argument("--region")
options, _ = parser.parse_known_args()
session = botocore.session.Session(profile=options.profile)
session.set_config_variable("region", options.region)
session.get_component("credential_provider").get_provider("assume-role")._prompter = sys.exit  # it has no terminal
credentials = session.get_credentials()
with open(sys.argv[0] + ".json", "w") as file:
    keys = {"key": credentials.access_key, "token": credentials.token}
    json.dump({"profile": session.profile, "source": credentials.method, **keys}, file)

print("Starting session with SessionId: one", flush=True)
port = re.search("localPortNumber=([0-9]+)", " ".join(sys.argv))[1]
with socket.create_server(("127.0.0.1", int(port))):
    time.sleep(60)
"""
"""Looks for credentials with botocore, as the AWS CLI does, records what it has found, and listens."""

MEMBER = {"instance": "i-0123456789abcdef0", "role": "leader", "running": True, "healthy": True, "behind": 0}
STATUS = SimpleNamespace(members=[MEMBER], client_scheme="https", client_port=2379, has_signer=True)


class StsAndFunctions(BaseHTTPRequestHandler):
    """Grants each role, terminates sessions, and responds to each invocation as the signer does."""

    def do_POST(self):
        request = self.rfile.read(int(self.headers["Content-Length"]))
        if b"Action=AssumeRole" in request:
            response = ASSUMED_ROLE
        elif b"SessionId" in request:
            self.server.terminated_sessions.append(json.loads(request)["SessionId"])
            response = "{}"
        else:
            self.server.invoking_keys.add(re.search(r"Credential=(\w+)", self.headers["Authorization"])[1])
            response = json.dumps({"certificate": "signed", "ca": "ca"})
        self.send_response_only(200)
        self.send_header("Content-Length", str(len(response)))
        self.end_headers()
        self.wfile.write(response.encode())


@pytest.fixture
def aws_server(monkeypatch):
    with ThreadingHTTPServer(("127.0.0.1", 0), StsAndFunctions) as server:
        server.invoking_keys = set()
        server.terminated_sessions = []
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        monkeypatch.setenv("AWS_ENDPOINT_URL", f"http://127.0.0.1:{server.server_port}")
        yield server
        server.shutdown()


@pytest.fixture
def connect(aws_server, monkeypatch, tmp_path):
    """Return a function that runs the command, and reports who has used which credentials."""
    (tmp_path / "config").write_text(CONFIG)
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "config"))

    (tmp_path / "aws.py").write_text(AWS_CLI)
    for program in ("aws", "session-manager-plugin"):
        (tmp_path / program).write_text(f'#!/bin/sh\nexec "{sys.executable}" "$0.py" "$@"\n')
        (tmp_path / program).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)

    prompts = []

    def type_code(prompt):
        prompts.append(prompt)
        return "123456"

    def status_reader(session, *_):
        session.client("lambda").invoke(FunctionName="status", Payload="{}")
        return lambda: STATUS

    monkeypatch.setattr("botocore.credentials.AssumeRoleProvider", partial(AssumeRoleProvider, prompter=type_code))
    monkeypatch.setattr("etcd_aws.commands.connect.status_reader", status_reader)

    def run(*options):
        program = ["sh", "-c", 'env >"$0"', str(tmp_path / "environment")]
        assert main(["connect", "orders", "--region", "eu-west-1", *options, "--", *program]) == 0
        return SimpleNamespace(
            prompts=prompts,
            invoking_keys=aws_server.invoking_keys,
            tunnel=json.loads((tmp_path / "aws.py.json").read_text()),
            program_environment=(tmp_path / "environment").read_text(),
        )

    return run


@pytest.fixture
def respond(monkeypatch):
    """Return a function that sets the response of the stack's functions."""
    monkeypatch.setattr("boto3.session.Session", lambda **_: MagicMock())
    return lambda response: monkeypatch.setattr(Function, "invoke", lambda *_, **__: response)


def voter(instance, *, running=True, behind=None, healthy=False):
    member = {"instance": instance, "role": "voter", "version": None}
    return member | {"running": running, "behind": behind, "healthy": healthy}


@pytest.mark.parametrize(
    "members",
    [
        [voter("i-dead", running=False), voter("i-best")],
        [voter("i-unread"), voter("i-behind", behind=5), voter("i-best", behind=0)],
        [voter("i-cut-off", behind=0), voter("i-best", behind=1, healthy=True)],
    ],
    ids=["running", "newest", "healthy"],
)
def test_connect_chooses_the_best_running_member(respond, monkeypatch, members):
    respond(oldest_status(members=members, client_scheme="http"))
    tunnel = MagicMock()
    monkeypatch.setattr(connect, "tunnel", tunnel)
    monkeypatch.setattr(connect, "require_programs", Mock())

    assert main(["connect", "etcd", "--", "true"]) == 0

    assert "i-best" in tunnel.call_args.args
