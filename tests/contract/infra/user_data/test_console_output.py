"""The lines that etcd's unit selects for the console, from the real logs of each etcd version.

tests/images/test_arm64_console.py checks that the unit can write them to a real console.
"""

from __future__ import annotations

import re
import shlex
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.real_etcd import V3, RealEtcd, eventually, find_binary

pytestmark = pytest.mark.real_etcd
UNIT = Path("infra/etcd_aws_cdk/user_data/files/etcd.service.tmpl")
META_BYTES = 2 * 4096
"""etcd opens a database whose first two pages are right."""


def console(log: Path, directory: Path) -> list[str]:
    """Return what the unit writes to the console, if the journal has this log."""
    (setting,) = (line for line in UNIT.read_text().splitlines() if line.startswith("ExecStopPost="))
    shell, option, command = shlex.split(setting.partition("+")[2].replace("$$", "$"))
    journalctl = directory / "journalctl"
    # As journalctl -u etcd -n LINES. journald stores no empty lines.
    journalctl.write_text(f'#!/bin/sh\ngrep . {shlex.quote(str(log))} | tail -n "$4"\n')
    journalctl.chmod(0o755)
    shown = directory / "console"
    environment = {"PATH": f"{directory}:/usr/bin:/bin", "SERVICE_RESULT": "exit-code"}
    command = command.replace("/dev/console", shlex.quote(str(shown)))
    subprocess.run([shell, option, command], env=environment, check=True)
    return shown.read_text().splitlines()


@pytest.mark.parametrize("version", V3)
def test_the_console_shows_why_etcd_panicked(version: str, tmp_path: Path) -> None:
    log, database = tmp_path / "a.log", tmp_path / "a.data" / "member" / "snap" / "db"
    with closing(RealEtcd(find_binary(version), tmp_path)) as etcd:
        etcd.form(["a"])
        eventually(lambda: "ready to serve client requests" in log.read_text())
        etcd.kill("a")
        content = database.read_bytes()
        database.write_bytes(content[:META_BYTES].ljust(len(content), b"\xff"))
        etcd.form(["a"])
        eventually(lambda: not etcd.is_running("a"))

    assert [line for line in console(log, tmp_path) if line.startswith("panic: ")]


@pytest.mark.parametrize("version", V3)
def test_the_console_names_a_flag_that_etcd_does_not_have(version: str, tmp_path: Path) -> None:
    with closing(RealEtcd(find_binary(version), tmp_path, ["--no-such-flag"])) as etcd:
        etcd.form(["a"])
        eventually(lambda: not etcd.is_running("a"))

    assert "flag provided but not defined: -no-such-flag" in console(tmp_path / "a.log", tmp_path)


def test_the_console_shows_no_token_of_a_slow_or_expired_login(tmp_path: Path) -> None:
    log = tmp_path / "a.log"
    binary = find_binary(V3[-1])
    flags = ["--warning-apply-duration=1ns", "--auth-token-ttl=1", "--log-level=debug"]
    with closing(RealEtcd(binary, tmp_path, flags)) as etcd:
        etcd.form(["a"])
        eventually(lambda: "ready to serve client requests" in log.read_text())
        etcdctl = [binary.with_name("etcdctl"), f"--endpoints={etcd.endpoint('a')}", "--command-timeout=1m"]
        for command in ("user add root:password", "auth enable", "--user=root:password get key"):
            subprocess.run([*etcdctl, *command.split()], check=True)
        eventually(lambda: "deleted a simple token" in log.read_text())

    # etcd could fail after any line.
    tokens = re.findall(r"simple_token:(\w+)", log.read_text())
    lines_with_token = [line for line in log.read_text().splitlines() if any(token in line for token in tokens)]
    assert lines_with_token
    log.write_text("\n".join([*lines_with_token, "panic: the reason"]))

    assert console(log, tmp_path) == ["panic: the reason"]


def test_the_console_shows_a_signature_error_without_the_session_token(tmp_path):
    """AWS can quote the signed headers (https://github.com/aws/aws-sdk-cpp/issues/17). The agent joins the lines."""
    log = tmp_path / "agent.log"
    log.write_text("InvalidSignatureException: 'POST / x-amz-security-token:c2Vj+/cmV0== host;x-amz-date'\n")

    assert console(log, tmp_path) == ["InvalidSignatureException: 'POST / [token] host;x-amz-date'"]
