"""The README's commands, typed into a fresh clone by somebody who has signed in with ``aws login``.

From the deployment that succeeds onwards, AWS has its bad habits.

Also tests etcd_aws/clock.py.
"""

import hashlib
import json
import os
import platform
import re
import shlex
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED
from lab import Lab
from lab.crashes import raise_if_crashed
from lab.deployment import ACCOUNT, function_platform
from lab.local_aws.habits.model import MAX_READ_LAG_S
from lab.loopback_only import sealed
from lab.paths import CACHE, ROOT
from lab.settings import OPERATOR_ROLE, OPERATOR_SESSION
from tests.end_to_end import session_manager
from tests.support.aws_cli import aws_cli
from tests.support.lab_harness import SETTLE_S, TIMEOUTS
from tests.support.project_files import project_files

pytestmark = [
    pytest.mark.end_to_end,
    pytest.mark.real_etcd,
    pytest.mark.timeout(1500),
    pytest.mark.skipif(platform.machine() != "x86_64", reason="PyPI has the AWS CLI for no other processor"),
]
HABITS_SEED = 1
RETRY_NOTICE = re.compile(r"^.*\. Retrying[.:].*\n", re.MULTILINE)


def outwait_late_reads():
    """A command may truthfully report what AWS shows, which can be the state from before the last change."""
    time.sleep(MAX_READ_LAG_S)


def readme_commands():
    section = (ROOT / "README.md").read_text("utf-8").partition("## Deploy it")[2].partition("\n## ")[0]
    blocks = re.findall(r"```sh\n(.*?)```", section, re.DOTALL)
    return [line for block in blocks for line in block.splitlines()]


def clone(folder):
    """Copy the tracked files. The copy shares this clone's downloads."""
    for name in project_files():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, folder / name)
    (folder / ".cache").symlink_to(CACHE)

    config = json.loads((folder / "cdk.json").read_text())
    config["context"] = {key: value for key, value in config["context"].items() if not key.startswith("etcd:")}
    (folder / "cdk.json").write_text(json.dumps(config))


def signed_in(lab, home):
    """Write the files of ``aws login``, and return variables without credentials."""
    variables = lab._as_client(OPERATOR_ROLE, OPERATOR_SESSION)
    session = f"arn:aws:sts::{ACCOUNT}:assumed-role/{OPERATOR_ROLE}/{OPERATOR_SESSION}"
    credentials = {
        "accessKeyId": variables.pop("AWS_ACCESS_KEY_ID"),
        "secretAccessKey": variables.pop("AWS_SECRET_ACCESS_KEY"),
        "sessionToken": variables.pop("AWS_SESSION_TOKEN"),
        "accountId": ACCOUNT,
        "expiresAt": "2100-01-01T00:00:00Z",
    }
    token = {"accessToken": credentials, "refreshToken": "unused", "dpopKey": "unused", "clientId": "unused"}
    (home / f"{hashlib.sha256(session.encode()).hexdigest()}.json").write_text(json.dumps(token))
    (home / "config").write_text(f"[default]\nlogin_session = {session}\n")
    return variables | {"AWS_CONFIG_FILE": str(home / "config"), "AWS_LOGIN_CACHE_DIRECTORY": str(home)}


class Shell:
    """An administrator's shell. Its PATH has Python and the AWS CLI, but at first nothing of the clone."""

    def __init__(self, lab: Lab, home: Path) -> None:
        self.lab = lab
        self.folder = home / "clone"
        clone(self.folder)
        (self.folder / "tmp").mkdir()

        self.programs = session_manager.install(home / "bin", aws_cli() / "aws")
        (self.programs / "python3").symlink_to(Path(sys.executable).resolve())
        path = os.pathsep.join(map(str, [self.programs, Path(lab.state.etcd).parent, "/usr/bin", "/bin"]))

        dropped = ("AWS_", "MAKE", "PYTHON", "VIRTUAL_ENV")
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(dropped)}
        own = {"PATH": path, "TMPDIR": str(self.folder / "tmp"), "CDK_HOME": str(home / "cdk")}
        own |= {"XDG_CACHE_HOME": str(CACHE), "npm_config_cache": str(CACHE / "npm")}
        self.environment = inherited | signed_in(lab, home) | own

    def start(self, line: str, **more) -> subprocess.Popen:
        environment = self.environment if line == "make install" else sealed(self.environment)
        words = shlex.split(line)
        output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "stdin": subprocess.DEVNULL, "text": True}
        return subprocess.Popen(words, cwd=self.folder, env=environment, **output, **more)

    def run(self, line: str, exit_code: int = 0) -> str:
        with self.start(line) as process:
            said = process.communicate()[0]
        sys.stdout.write(f"$ {line}\n{said}")  # pytest shows it if the test fails
        raise_if_crashed(said)
        assert process.returncode == exit_code
        return RETRY_NOTICE.sub("", said)

    def export_path(self, line: str) -> None:
        """Run a line that changes the PATH, and keep the result for later commands."""
        self.environment["PATH"] = self.run(shlex.join(["sh", "-c", f'{line}; printf %s "$PATH"']))

    def change(self, settings) -> None:
        file = self.folder / "cdk.json"
        config = json.loads(file.read_text())
        config["context"] |= settings
        config["requireApproval"] = "never"  # the user answers y, but this shell has no terminal
        file.write_text(json.dumps(config))

    def has_cleaned_up(self) -> bool:
        return not session_manager.is_open(self.programs) and not list(self.folder.glob("tmp/etcd-aws-*"))


@pytest.fixture(scope="module")
def shell(tmp_path_factory):
    home = tmp_path_factory.mktemp("home")
    with Lab(tmp_path_factory.mktemp("lab")) as lab:
        lab._make_roles()
        lab.state.cluster = "orders"
        yield Shell(lab, home)
    shutil.rmtree(home)


def test_the_readme_deploys_a_cluster_and_a_failed_first_attempt_shows_the_remedy(shell):
    install, export, init, bootstrap, deploy, status, connect = readme_commands()
    shell.run(install)
    shell.lab.control.tell("/account", function_memory_mib=512, vcpus=5, free_plan=True)
    shell.export_path(export)
    # The README's other size, which a new account cannot deploy at first. test_strictest_account.py has the trial.
    advice = shell.run(init.replace("--trial", "--production --new-account"))
    assert f"arn:aws:iam::{ACCOUNT}:role/{OPERATOR_ROLE}" in advice
    assert "upgrade the account to the paid plan" in advice
    # One member, because a later test replaces one member after the other.
    shell.change(TIMEOUTS | function_platform() | {"etcd:vpc_cidr": shell.lab.state.cidr, "etcd:size": 1})
    shell.run(bootstrap)

    assert "free plan" in shell.run(deploy, 1)
    assert "free plan" in shell.run(status, 2)
    shell.lab.control.tell("/account", free_plan=False)
    (unprotect,) = re.findall("aws cloudformation update-termination-protection .*", shell.run(deploy, 1))
    shell.run(unprotect)

    shell.lab.enable_bad_habits(HABITS_SEED)
    shell.run(deploy)
    shell.lab.run_now(SETTLE_S)  # this run enables authentication, unless an earlier one has

    shell.lab.enable_bad_habits(HABITS_SEED)  # again, so that some of the new functions go inactive
    outwait_late_reads()
    assert "orders is healthy" in shell.run(status)
    assert shell.run(connect) == "OK\n"


def test_connect_uses_etcdctl_and_cleans_up(shell):
    assert shell.run("etcd-aws connect orders -- etcdctl put /a kept") == "OK\n"
    assert shell.run("etcd-aws connect orders -- etcdctl get /a") == "/a\nkept\n"
    shell.run("etcd-aws connect orders -- sh -c 'exit 7'", 7)
    assert shell.has_cleaned_up()


@pytest.mark.parametrize("how", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_connect_cleans_up_after_a_signal(shell, how):
    line = "etcd-aws connect orders -- sh -c 'echo open; exec sleep 600'"
    with shell.start(line, process_group=0, preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)) as process:
        assert "open\n" in process.stdout  # reads up to that line
        os.killpg(process.pid, how)  # as a terminal does
        assert process.wait(SETTLE_S) == 128 + how
    assert shell.has_cleaned_up()


def test_the_command_lists_suggests_and_explains(shell):
    assert re.search(rf"orders +healthy +{re.escape(RECOMMENDED)}\.\d+ +1 of 1", shell.run("etcd-aws list"))
    assert "Did you mean orders?" in shell.run("etcd-aws status Orders", 2)
    assert "is protected" in shell.run("etcd-aws destroy orders --yes", 2)
    assert "Over when" in shell.run("etcd-aws explain QuorumLost")
    assert json.loads(shell.run("etcd-aws check-group missing --json", 1))["refused"]


def test_stop_start_and_refresh_wait_and_keep_the_data(shell):
    assert "orders is stopped" in shell.run("etcd-aws stop orders -y")
    assert not shell.lab.instances()
    outwait_late_reads()
    assert "no member responds: orders is stopped" in shell.run("etcd-aws connect orders -- etcdctl get /a", 2)

    assert "orders is ready" in shell.run("etcd-aws start orders")
    outwait_late_reads()
    old = set(shell.lab.instances())
    assert "Instances replaced: 100 %" in shell.run("etcd-aws refresh orders -y")
    assert old.isdisjoint(each for each, state in shell.lab.instances().items() if state == "InService")
    outwait_late_reads()
    assert shell.run("etcd-aws connect orders -- etcdctl get /a") == "/a\nkept\n"
