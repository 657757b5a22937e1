"""From the installation to reading a key in five commands, with the installed package and without a clone."""

from __future__ import annotations

import json
import os
import platform
import re
import shlex
import signal
import subprocess
from pathlib import Path

import pytest

from lab import Lab
from lab.deployment import function_platform
from lab.loopback_only import sealed
from lab.paths import CACHE
from lab.settings import OPERATOR_ROLE
from tests.end_to_end import session_manager
from tests.end_to_end.aws_cli import aws_cli
from tests.end_to_end.conftest import SETTLE_S, TIMEOUTS
from tests.end_to_end.installed import install

pytestmark = [
    pytest.mark.end_to_end,
    pytest.mark.real_etcd,
    pytest.mark.timeout(1200),
    pytest.mark.skipif(platform.machine() != "x86_64", reason="PyPI has the AWS CLI for no other processor"),
]


class Shell:
    """An administrator's shell in an empty folder."""

    def __init__(self, lab: Lab, folder: Path) -> None:
        self.lab, self.folder = lab, folder
        self.programs = session_manager.install(folder / "bin", aws_cli() / "aws")
        path = [
            install(CACHE / "newcomer", "[template]"),
            self.programs,
            Path(lab.state.etcd).parent,
            "/usr/bin",
            "/bin",
        ]
        (folder / "tmp").mkdir()
        own = {"PATH": os.pathsep.join(map(str, path)), "TMPDIR": str(folder / "tmp"), "PYTHONPATH": ""}
        self.environment = os.environ | lab._as_client(OPERATOR_ROLE) | own

    def start(self, line: str, **more) -> subprocess.Popen:
        # Building the template installs the functions' packages.
        environment = self.environment if " template " in line else sealed(self.environment)
        output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "stdin": subprocess.DEVNULL, "text": True}
        return subprocess.Popen(shlex.split(line), cwd=self.folder, env=environment, **output, **more)

    def run(self, line: str, exit_code: int = 0) -> str:
        with self.start(line) as process:
            said = process.communicate()[0]
        assert process.returncode == exit_code, said
        return said

    def has_cleaned_up(self) -> bool:
        return not session_manager.is_open(self.programs) and not list(self.folder.glob("tmp/etcd-aws-*"))


@pytest.fixture(scope="module")
def shell(tmp_path_factory):
    with Lab(tmp_path_factory.mktemp("lab")) as lab:
        lab._make_roles()
        lab.state.cluster = "orders"
        shell = Shell(lab, tmp_path_factory.mktemp("home"))
        assert OPERATOR_ROLE in shell.run("etcd-aws init orders --production --new-account")
        file = shell.folder / "etcd.json"
        for_the_lab = TIMEOUTS | function_platform() | {"vpc_cidr": lab.state.cidr}
        for_the_lab["size"] = 1  # the refresh replaces one member after the other
        file.write_text(json.dumps(json.loads(file.read_text()) | for_the_lab))
        deploy, protect = re.findall("aws cloudformation .*", shell.run("etcd-aws template orders"))
        shell.run(deploy)
        shell.run(protect)
        yield shell


def test_the_fifth_command_uses_etcdctl_and_cleans_up(shell):
    assert shell.run("etcd-aws connect orders -- etcdctl put /a kept") == "OK\n"
    assert shell.run("etcd-aws connect orders -- etcdctl get /a") == "/a\nkept\n"
    shell.run("etcd-aws connect orders -- sh -c 'exit 7'", 7)
    assert shell.has_cleaned_up()


@pytest.mark.parametrize("how", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_connect_cleans_up_after_a_signal(shell, how):
    line = "etcd-aws connect orders -- sh -c 'echo open; exec sleep 600'"
    with shell.start(line, process_group=0, preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)) as process:
        assert process.stdout.readline() == "open\n"
        os.killpg(process.pid, how)  # as a terminal does
        assert process.wait(SETTLE_S) == 128 + how
    assert shell.has_cleaned_up()


def test_the_installed_command_lists_suggests_and_explains(shell):
    assert re.search(r"orders +healthy +3\.7\.\d+ +1 of 1", shell.run("etcd-aws list"))
    assert "Did you mean orders?" in shell.run("etcd-aws status Orders", 2)
    assert "is protected" in shell.run("etcd-aws destroy orders --yes", 2)
    assert "Over when" in shell.run("etcd-aws explain QuorumLost")
    assert json.loads(shell.run("etcd-aws check-group missing --json", 1))["refused"]


def test_stop_start_and_refresh_wait_and_keep_the_data(shell):
    assert "orders is stopped" in shell.run("etcd-aws stop orders -y")
    assert not shell.lab.instances()
    assert "no member answers: orders is stopped" in shell.run("etcd-aws connect orders -- etcdctl get /a", 2)

    assert "orders is ready" in shell.run("etcd-aws start orders")
    old = set(shell.lab.instances())
    assert "Instances replaced: 100 %" in shell.run("etcd-aws refresh orders -y")
    assert old.isdisjoint(each for each, state in shell.lab.instances().items() if state == "InService")
    assert shell.run("etcd-aws connect orders -- etcdctl get /a") == "/a\nkept\n"
