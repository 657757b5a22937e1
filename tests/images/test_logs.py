"""Installs a stand-in for the CloudWatch agent with the shipped script, and real curl, gpg and dpkg."""

import json
import re
import socket
import ssl
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from tests.images.instance import add_cloudwatch_agent, etcd_serves
from tests.images.machine import eventually

pytestmark = pytest.mark.debian_root

UNIT = "etcd-logs.service"
AGENT_UNIT = "amazon-cloudwatch-agent.service"
BUCKET = "amazoncloudwatch-agent.s3.amazonaws.com"
PACKAGE = "amazon-cloudwatch-agent.deb"
HOME = "opt/aws/amazon-cloudwatch-agent"
SCRIPT = "usr/local/lib/etcd-aws-cluster/logs"
MAKE_CERTIFICATE = f"""
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={BUCKET} \
        -keyout /srv/tls.key -out /srv/tls.crt
    cat /srv/tls.crt >>/etc/ssl/certs/ca-certificates.crt
    echo 127.0.0.1 {BUCKET} >>/etc/hosts
"""
MAKE_PACKAGE = f"""
    cd /srv
    mkdir package/DEBIAN
    printf 'Package: amazon-cloudwatch-agent\\nVersion: 1\\nArchitecture: all\\n' >package/DEBIAN/control
    printf '#!/bin/sh\\ntest ! -e /srv/refuse && useradd --system cwagent\\n' >package/DEBIAN/preinst
    chmod 755 package/DEBIAN package/DEBIAN/preinst
    dpkg-deb --build package {PACKAGE} >&2
    gpg --batch --passphrase '' --quick-generate-key packager ed25519
    gpg --batch --detach-sign {PACKAGE}
    gpg --export >amazon-cloudwatch-agent.gpg
    gpg --list-keys | grep -Eo "[0-9A-F]{{40}}"
"""


class Bucket(HTTPServer):
    """Serves the machine's /srv inside its network, as the bucket with AWS's packages."""

    def __init__(self, machine):
        super().__init__(("127.0.0.1", 443), BucketHandler, bind_and_activate=False)
        self.folder = machine.root / "srv"
        self.package_downloads = 0
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.folder / "tls.crt", self.folder / "tls.key")
        self.socket.close()
        listener = machine.in_its_network(lambda: socket.create_server(self.server_address))
        self.socket = tls.wrap_socket(listener, server_side=True)


class BucketHandler(BaseHTTPRequestHandler):
    """Serves a file by its name alone."""

    def do_GET(self):
        path = self.server.folder / Path(self.path).name
        if not path.exists():
            self.send_error(404)
            return
        if path.name == PACKAGE:
            self.server.package_downloads += 1
        self.send_response(200)
        self.send_header("Content-Length", str(path.stat().st_size))
        self.end_headers()
        self.wfile.write(path.read_bytes())


def shell(machine, script):
    done = machine.run("sh", "-ec", script)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


@pytest.fixture
def machine(instance):
    """A machine whose etcd serves already. It has no CloudWatch agent, and the unit that installs one is stopped."""
    instance.set_user_data(member_logs="true")
    instance.machine.power_on()
    etcd_serves(instance.machine)
    shell(instance.machine, f"systemctl stop {UNIT}")
    return instance.machine


@pytest.fixture
def bucket(machine):
    """The bucket, with a package that is signed with the key that the machine's script expects."""
    add_cloudwatch_agent(machine.root / "srv/package")
    shell(machine, MAKE_CERTIFICATE)
    fingerprint = shell(machine, MAKE_PACKAGE)
    expect_key(machine, fingerprint)

    with Bucket(machine) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


def expect_key(machine, fingerprint):
    script = machine.root / SCRIPT
    script.write_text(re.sub(r"VALIDSIG \w+", f"VALIDSIG {fingerprint}", script.read_text()))


def fail_to_install(machine, attempts):
    """Run the unit's command as systemd does each minute, and return the last error output."""
    command = re.search("ExecStart=(.*)", (machine.root / "etc/systemd/system" / UNIT).read_text())[1]
    for _ in range(attempts):
        done = machine.run(*command.split())
        assert done.returncode != 0
    assert not (machine.root / HOME).exists()
    return done.stderr


def start_agent(machine):
    """Start the unit, and return the configuration with which the CloudWatch agent would run."""
    merged = machine.root / "opt/merged.json"
    merged.unlink(missing_ok=True)
    shell(machine, f"systemctl restart {UNIT}")
    eventually(merged.exists, "a start of the CloudWatch agent", lambda: machine.journal(UNIT))
    return json.loads(merged.read_text())


def ways_to_run_as_agent(machine, user):
    """Return a command prefix for each set of groups with which AWS's launcher may start the agent.

    The launcher sets the user's supplementary groups in only one of its threads. The others keep the unit's groups:
    https://github.com/aws/amazon-cloudwatch-agent/blob/main/internal/util/user/userutil_linux.go
    """
    launcher_pid = shell(machine, f"systemctl show --property=MainPID --value {AGENT_UNIT}")
    launcher_status = shell(machine, f"cat /proc/{launcher_pid}/status")
    unit_groups = ",".join(re.search(r"^Groups:(.*)", launcher_status, re.MULTILINE)[1].split())
    keep_unit_groups = f"--groups={unit_groups}" if unit_groups else "--clear-groups"

    primary_group = shell(machine, f"id --group {user}")
    as_user = ["setpriv", f"--reuid={user}", f"--regid={primary_group}"]
    return [[*as_user, "--init-groups"], [*as_user, keep_unit_groups]]


@pytest.mark.usefixtures("bucket")
def test_the_agent_gets_what_etcd_logs_before_and_while_it_starts(machine):
    config = start_agent(machine)
    (journal,) = config["logs"]["logs_collected"]["journald"]["collect_list"]
    (file,) = config["logs"]["logs_collected"]["files"]["collect_list"]

    def read_file():
        return machine.run("cat", file["file_path"]).stdout

    def lines_missing_in_file(log):
        content = read_file()
        return [line for line in log.splitlines() if line not in content]

    early_log = machine.journal("etcd.service")
    assert "ready to serve client requests" in early_log
    eventually(lambda: not lines_missing_in_file(early_log), "the early log", lambda: machine.journal(UNIT))
    shell(machine, "etcdctl defrag")
    eventually(lambda: "finished defragment" in read_file(), "what etcd logs while the agent starts")
    assert file["log_group_name"] == journal["log_group_name"]
    assert machine.run("runuser", "--user", "nobody", "--", "cat", file["file_path"]).returncode == 1

    # The agent's receiver runs this command, with --follow, which begins with the last ten entries.
    units = [f"--unit={unit}" for unit in journal["units"]]
    for as_agent in ways_to_run_as_agent(machine, config["agent"]["run_as_user"]):
        assert "finished defragment" in machine.run(*as_agent, "journalctl", "--lines=10", *units).stdout, as_agent
        assert "finished defragment" in machine.run(*as_agent, "cat", file["file_path"]).stdout, as_agent

    # The script runs at each boot. The agent remembers how far it has read the file.
    assert start_agent(machine) == config
    eventually(lambda: machine.unit_is(UNIT, "inactive"), "the script's end", lambda: machine.journal(UNIT))
    assert not lines_missing_in_file(early_log)


def test_a_package_that_cannot_be_installed_yet_is_downloaded_once(machine, bucket):
    (bucket.folder / "refuse").touch()
    assert "pre-installation script" in fail_to_install(machine, attempts=3)
    (bucket.folder / "refuse").unlink()

    start_agent(machine)

    assert bucket.package_downloads == 1
    assert not list((machine.root / "var/cache").rglob(PACKAGE))


def test_a_damaged_download_is_replaced(machine, bucket):
    package = bucket.folder / PACKAGE
    intact = package.read_bytes()
    package.write_bytes(intact[:100])
    assert "BAD signature" in fail_to_install(machine, attempts=1)
    package.write_bytes(intact)

    start_agent(machine)

    assert bucket.package_downloads == 2


def test_a_package_with_another_key_is_not_installed_and_is_downloaded_ever_less_often(machine, bucket):
    expect_key(machine, "0" * 40)

    fail_to_install(machine, attempts=16)

    assert bucket.package_downloads == 1 + len([1, 2, 4, 8])


def test_nothing_large_is_downloaded_without_the_signature_or_gpg(machine, bucket):
    signature = bucket.folder / f"{PACKAGE}.sig"
    hidden = signature.rename(bucket.folder / "hidden")
    assert "404" in fail_to_install(machine, attempts=1)
    hidden.rename(signature)

    (machine.root / "usr/bin/gpg").unlink()
    assert "gpg: not found" in fail_to_install(machine, attempts=1)

    assert bucket.package_downloads == 0


@pytest.mark.parametrize("agent_section", [{"run_as_user": "root"}, {"debug": True}], ids=["root", "default user"])
def test_an_agent_that_the_image_has_configured_keeps_its_user(machine, agent_section):
    add_cloudwatch_agent(machine.root)
    shell(machine, "useradd --system cwagent")
    own_config = machine.root / HOME / "etc/amazon-cloudwatch-agent.d/file_own.json"
    own_config.parent.mkdir(parents=True)
    own_config.write_text(json.dumps({"agent": agent_section}))

    config = start_agent(machine)

    assert config["agent"] == agent_section
    assert "journald" in config["logs"]["logs_collected"]
