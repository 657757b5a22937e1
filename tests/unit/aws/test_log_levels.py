"""No log level makes a function log a secret. Loggers are global, so each handler gets a process of its own."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from etcd_aws_cluster.api.handlers import Handler
from lab.paths import ROOT
from tests.support.scripted_server import ok, serving_paths

PRIVATE_KEY = "private-key-of-the-ca"


def loggers_that_leak(module):
    """Return the libraries that log a secret in a process that has imported this module."""
    environment = os.environ | {"PYTHONPATH": str(ROOT / "lambda_src"), "POWERTOOLS_LOG_LEVEL": "DEBUG"}
    with serving_paths({"/": ok(json.dumps({"SecretString": PRIVATE_KEY}))}) as server:
        command = [sys.executable, Path(__file__).with_name("secret_user.py"), module, server.endpoint]
        log = subprocess.check_output(command, env=environment, stderr=subprocess.STDOUT, text=True)

    return {record.partition(".")[0] for record in log.split("LOGGER=") if PRIVATE_KEY in record}


@pytest.mark.parametrize("handler", Handler)
def test_no_library_logs_a_secret_in_a_function(handler):
    module, _, _ = handler.rpartition(".")
    assert loggers_that_leak(module) == set()


def test_each_library_logs_the_secret_outside_a_function():
    assert loggers_that_leak("etcd_aws_cluster.api") == {"botocore", "urllib3", "hpack"}
