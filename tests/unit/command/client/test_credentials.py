"""``connect`` with the profiles that people have. botocore resolves them, against a server on the loopback address.

Also tests etcd_aws/client/tunnel.py.
"""

import json
import os
import re
import sys
import threading
from datetime import UTC, datetime
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

import pytest
from botocore.credentials import AssumeRoleProvider

from etcd_aws.__main__ import main
from etcd_aws.commands.connect import _run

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


@pytest.mark.parametrize(
    ("profile", "options", "variables"),
    [
        ("mfa", ["--profile", "mfa"], {}),
        ("mfa", [], {"AWS_PROFILE": "mfa"}),
        ("chained", ["--profile", "chained"], {}),
        (
            "mfa",
            ["--profile", "mfa"],
            {
                "AWS_DEFAULT_PROFILE": "user",
                "AWS_ACCESS_KEY_ID": "other",
                "AWS_SECURITY_TOKEN": "other",
                "AWS_CREDENTIAL_EXPIRATION": "2020-01-01T00:00:00Z",
            },
        ),
    ],
    ids=["option", "variable", "source profile", "shell with other credentials"],
)
def test_a_profile_with_mfa_is_asked_for_one_code(connect, monkeypatch, profile, options, variables):
    for name, value in variables.items():
        monkeypatch.setenv(name, value)

    result = connect(*options)

    assert len(result.prompts) == 1
    assert result.invoking_keys == {"assumed"}
    assert result.tunnel == {"profile": profile, "source": "env", "key": "assumed", "token": "token"}
    assert "=assumed" not in result.program_environment


def test_closing_a_long_session_asks_for_no_second_code(connect, aws_server, monkeypatch):
    def run_until_credentials_expire(*arguments):
        monkeypatch.setattr("botocore.credentials._local_now", lambda: datetime(2098, 12, 31, 23, 59, tzinfo=UTC))
        monkeypatch.setattr("botocore.credentials.RefreshableCredentials._seconds_remaining", lambda _: 60)
        return _run(*arguments)

    monkeypatch.setattr("etcd_aws.commands.connect._run", run_until_credentials_expire)

    assert len(connect("--profile", "mfa").prompts) == 1
    assert aws_server.terminated_sessions == ["one"]


@pytest.mark.parametrize(
    ("profile", "source", "key"), [("role", "assume-role", "assumed"), ("process", "custom-process", "process")]
)
def test_the_tunnel_of_another_profile_renews_its_own_credentials(connect, profile, source, key):
    result = connect("--profile", profile)

    assert result.prompts == []
    assert result.invoking_keys == {key}
    assert result.tunnel["source"] == source
