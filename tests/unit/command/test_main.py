"""The command's entry point: its version, its imports, an early Ctrl-C and a closed pipe.

Also tests etcd_aws/cli.py.
"""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from etcd_aws.__main__ import main
from etcd_aws_cluster.api.version import VERSION

INTERRUPTED_START = """
import runpy, signal, sys

def press_ctrl_c(event, arguments):
    if event == "import" and arguments[0].partition(".")[0] in {"boto3", "botocore", "rich", "etcd_aws_cluster"}:
        signal.raise_signal(signal.SIGINT)

signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job ignores the signal
sys.addaudithook(press_ctrl_c)
runpy.run_module("etcd_aws", run_name="__main__")
"""


def test_version_prints_the_number_of_the_release(capsys):
    with pytest.raises(SystemExit, match="0"):
        main(["--version"])
    assert capsys.readouterr().out == f"etcd-aws {VERSION}\n"


def test_a_reader_that_stops_early_causes_no_traceback():
    command = [sys.executable, "-m", "etcd_aws", "explain"]
    reader, writer = os.pipe()
    os.close(reader)
    done = subprocess.run(command, stdout=writer, stderr=subprocess.PIPE, check=False)
    os.close(writer)
    assert (done.returncode, done.stderr) == (141, b"")


def test_ctrl_c_during_the_imports_causes_no_traceback():
    done = subprocess.run([sys.executable, "-c", INTERRUPTED_START, "explain"], capture_output=True, check=False)
    assert (done.returncode, done.stderr) == (130, b"")


def test_the_command_starts_without_modules_that_few_subcommands_need():
    code = "import sys, etcd_aws.cli; print(*sys.modules)"
    modules = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout.split()
    assert not {"aws_cdk", "pydantic", "rich.progress", "etcd_aws_cluster.core.facts.model"} & set(modules)
