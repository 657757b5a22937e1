"""The lab's settings are valid on every Python, also on one that Lambda does not have yet."""

import pytest

from etcd_aws_cdk.settings.rules import read_settings
from lab.deployment import function_platform
from tools.function_python import RUNTIME


@pytest.mark.parametrize(("local", "deployed"), [("python3.14", "python3.14"), ("python3.99", RUNTIME)])
def test_the_lab_deploys_a_runtime_that_the_settings_accept(local, deployed, monkeypatch):
    monkeypatch.setattr("lab.setup.function_runtime", lambda: local)
    monkeypatch.setattr("lab.deployment.function_runtime", lambda: local)

    assert read_settings(function_platform()).function_runtime == deployed
