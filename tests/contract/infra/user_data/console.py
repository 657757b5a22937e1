"""Runs the command with which etcd's unit copies the end of its log to the console."""

import shlex
import subprocess

from tests.support.log_filters import host_file

CONSOLE_LINES = 20


def console(log, directory):
    """Return what the unit writes to the console, if the journal has this log."""
    (setting,) = (line for line in host_file("etcd.service").splitlines() if line.startswith("ExecStopPost="))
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
