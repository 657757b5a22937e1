"""The command's entry point: its version, its imports, an early Ctrl-C, a crash, and its output in a pipe.

Also tests etcd_aws/cli.py.
"""

import os
import re
import subprocess
import sys
from contextlib import redirect_stderr, redirect_stdout

import pytest

from etcd_aws.__main__ import main
from etcd_aws_cluster.api.version import VERSION
from lab.paths import ROOT
from tests.fakes.fake_functions import STATUS

INTERRUPTED_START = """
import runpy, signal, sys

def press_ctrl_c(event, arguments):
    if event == "import" and arguments[0].partition(".")[0] in {"boto3", "botocore", "rich", "etcd_aws_cluster"}:
        signal.raise_signal(signal.SIGINT)

signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job ignores the signal
sys.addaudithook(press_ctrl_c)
runpy.run_module("etcd_aws", run_name="__main__")
"""
PRINT_A_CHECK_MARK = """
from etcd_aws.__main__ import main
from etcd_aws.commands import completion
from etcd_aws.console import say_verbatim

completion.say_verbatim = lambda _script: say_verbatim("\\N{WHITE HEAVY CHECK MARK}")
main(["completion", "bash"])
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


def test_a_closed_pipe_does_not_make_a_healthy_cluster_look_unhealthy(cluster, tmp_path):
    reader, writer = os.pipe()
    os.close(reader)
    with (
        os.fdopen(writer, "w") as stdout,
        (tmp_path / "stderr").open("w") as stderr,
        redirect_stdout(stdout),
        redirect_stderr(stderr),
    ):
        assert main(["status", "etcd"], cluster.clock) == 141


def run_in_shell(line):
    return subprocess.run(
        ["/bin/sh", "-c", f'"$0" -m etcd_aws {line}', sys.executable], capture_output=True, check=False
    )


@pytest.mark.parametrize("redirection", ["2>&-", ">&-", "<&-"])
def test_a_command_runs_with_a_closed_standard_stream(redirection):
    done = run_in_shell(f"explain deploy {redirection}")
    assert (done.returncode, done.stderr) == (0, b"")


def test_an_error_does_not_go_to_standard_output_if_standard_error_is_closed():
    done = run_in_shell("explain no-such-page 2>&-")
    assert (done.returncode, done.stdout) == (2, b"")


def test_ctrl_c_during_the_imports_causes_no_traceback():
    done = subprocess.run([sys.executable, "-c", INTERRUPTED_START, "explain"], capture_output=True, check=False)
    assert (done.returncode, done.stderr) == (130, b"")


def test_output_that_the_encoding_of_a_pipe_lacks_is_escaped():
    command = [sys.executable, "-c", PRINT_A_CHECK_MARK]
    as_on_windows = os.environ | {"PYTHONIOENCODING": "cp1252"}

    done = subprocess.run(command, env=as_on_windows, capture_output=True, check=False)

    assert (done.returncode, done.stderr) == (0, b"")
    assert done.stdout == b"\\u2705\n"


@pytest.mark.usefixtures("aws")
def test_the_program_reports_a_crash_with_its_traceback_and_exit_code_2(functions, monkeypatch, capsys):
    functions.respond(STATUS, ZeroDivisionError("a bug"))
    monkeypatch.setattr("sys.argv", ["etcd-aws", "status", "orders"])

    assert main() == 2

    error = capsys.readouterr().err
    assert error.startswith("Traceback")
    assert error.endswith("ZeroDivisionError: a bug\n")


@pytest.mark.usefixtures("aws")
def test_a_caller_that_gives_arguments_gets_the_exception_of_a_crash(functions):
    functions.respond(STATUS, ZeroDivisionError("a bug"))

    with pytest.raises(ZeroDivisionError):
        main(["status", "orders"])


def test_the_command_starts_without_modules_that_few_subcommands_need():
    code = "import sys, etcd_aws.cli; print(*sys.modules)"
    modules = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout.split()
    slow_modules = {"aws_cdk", "boto3.s3.transfer", "pydantic", "rich.progress", "etcd_aws_cluster.core.facts.model"}
    assert not slow_modules & set(modules)


def test_the_command_imports_boto3s_stubs_only_for_type_checking():
    """Only developers install the stubs, so no other test would notice."""
    unconditional_import = re.compile(r"^(from|import) mypy_boto3", re.MULTILINE)
    paths = list((ROOT / "etcd_aws").rglob("*.py"))

    assert paths
    assert not [path for path in paths if unconditional_import.search(path.read_text())]
