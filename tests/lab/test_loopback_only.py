"""The lab's processes reach only loopback. No test here sends anything to another address."""

import http.server
import json
import os
import socket
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED
from lab import Lab, loopback_only
from lab.deployment import ACCOUNT
from lab.loopback_only import sealed, sealed_go, sitecustomize
from lab.setup import cdk_command
from tests.support.real_etcd import find_binary

INSIDE = ["127.0.0.1", "127.64.3.9", "::1", "::ffff:127.0.0.1", "localhost"]
OUTSIDE = ["192.0.2.1", "0.0.0.0", "2001:db8::1", "::ffff:192.0.2.1", "example.invalid", "127.0.0.1.invalid"]

# An audit event runs the hooks and nothing else.
ASK_THE_GUARD = """
import socket, sys

def handle(*_):
    try:
        with socket.socket() as unused:
            sys.audit("socket.connect", unused, ("192.0.2.1", 80))
    except OSError as error:
        return str(error)
"""


@pytest.mark.parametrize("host", INSIDE + OUTSIDE)
def test_the_python_guard_allows_only_loopback_hosts(host):
    with socket.socket() as unused:
        events = [(event, (unused, (host, 80))) for event in ("socket.connect", "socket.sendto", "socket.sendmsg")]
        for event, arguments in [*events, ("socket.getaddrinfo", (host, 80)), ("socket.gethostbyname", (host,))]:
            if host in INSIDE:
                assert sitecustomize.check(event, arguments) is None
            else:
                with pytest.raises(OSError, match="the lab"):
                    sitecustomize.check(event, arguments)


def test_a_sealed_python_and_its_children_have_the_guard():
    child = f"import subprocess, sys; subprocess.run([sys.executable, '-c', {ASK_THE_GUARD + 'print(handle())'!r}])"
    printed = subprocess.check_output([sys.executable, "-c", child], env=sealed({}), text=True)
    assert "the lab reaches only loopback, not 192.0.2.1" in printed


def test_a_function_has_the_guard_whatever_it_is_called(tmp_path):
    archive = tmp_path / "code.zip"
    (tmp_path / "anything.py").write_text(ASK_THE_GUARD)
    subprocess.run([sys.executable, "-m", "zipfile", "-c", archive, tmp_path / "anything.py"], check=True)
    with Lab(tmp_path / "lab", enforce_iam=False) as lab:
        functions = lab.client("lambda")
        functions.create_function(
            FunctionName="anything",
            Runtime="python3.15",
            Handler="anything.handle",
            Role=f"arn:aws:iam::{ACCOUNT}:role/anything",
            Code={"ZipFile": archive.read_bytes()},
        )
        assert "the lab reaches only loopback" in json.load(functions.invoke(FunctionName="anything")["Payload"])


def _node(script):
    guard = json.dumps(str(Path(loopback_only.__file__).with_name("preload.cjs")))
    script = f"const guard = require.cache[{guard}].exports; {script}"
    return subprocess.check_output([cdk_command()[0], "-e", script], env=sealed({}), text=True)


def test_the_node_guard_allows_only_loopback_hosts():
    assert json.loads(_node(f"console.log(JSON.stringify({INSIDE + OUTSIDE}.filter(guard.isLoopback)))")) == INSIDE


@pytest.mark.parametrize(("decision", "outcome"), [("true", "connected"), ("false", "the lab reaches only loopback")])
def test_node_connects_only_where_its_guard_allows(decision, outcome):
    with socket.create_server(("127.0.0.1", 0)) as server:
        connect = f"require('net').connect({server.getsockname()[1]}, '127.0.0.1')"
        report = ".on('connect', () => { console.log('connected'); process.exit() }).on('error', console.log)"
        assert outcome in _node(f"guard.isLoopback = () => {decision}; {connect}{report}")


@pytest.mark.real_etcd
def test_go_uses_the_proxy_for_other_addresses():
    asked, was_asked = [], threading.Event()

    class Proxy(http.server.BaseHTTPRequestHandler):
        def do_CONNECT(self):
            asked.append(self.path)
            was_asked.set()

    with http.server.HTTPServer(("127.0.0.1", 0), Proxy) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        # Go does not count 0.0.0.0 as loopback, but Linux does. So without the guard this reaches the same server.
        target = f"0.0.0.0:{proxy.server_port}"
        environment = sealed_go({"PATH": os.defpath, "no_proxy": "*"}, f"http://127.0.0.1:{proxy.server_port}")
        binary = find_binary(RECOMMENDED).with_name("etcdctl")
        command = [binary, f"--endpoints={target}", "--dial-timeout=60s", "get", "a"]
        with subprocess.Popen(command, env=environment, stderr=subprocess.DEVNULL) as etcdctl:
            was_asked.wait(60)
            etcdctl.kill()
        proxy.shutdown()
    assert asked[:1] == [target]
