"""The function's settings.

Also tests lambda_src/etcd_aws_cluster/api/settings.py and lambda_src/etcd_aws_cluster/core/facts/policy.py.
"""

import json
from datetime import timedelta

from etcd_aws_cluster.aws.route53 import Domain
from etcd_aws_cluster.certificates import signer
from etcd_aws_cluster.core.facts.policy import Policy
from etcd_aws_cluster.runtime.settings import FunctionSettings
from tests.support.function_settings import REQUIRED_SETTINGS, read_settings


def test_seconds_become_durations() -> None:
    settings = read_settings(shutdown_margin_s=5, policy={"gather_window_s": 1.5, "client_port": 4001})
    assert settings.shutdown_margin == timedelta(seconds=5)
    assert settings.policy == Policy(gather_window=timedelta(seconds=1.5), client_port=4001)


def test_the_cluster_may_have_a_domain() -> None:
    assert read_settings(domain=None).domain is None
    assert read_settings(domain={"zone_id": "Z1", "name": "etcd.internal", "owner": "1"}).domain == Domain(
        "Z1", "etcd.internal", "1"
    )


def test_settings_of_a_later_release_are_ignored():
    """CloudFormation gives a function its new environment before its new code."""
    domain = {"zone_id": "Z1", "name": "etcd.internal", "owner": "1"}
    later = {"later": 1, "later_s": None, "policy": {"later_s": 5}, "domain": {**domain, "later": 1}}
    assert read_settings(**later) == read_settings(domain=domain)


def test_new_settings_come_from_a_second_variable():
    environment = {"SETTINGS": json.dumps(REQUIRED_SETTINGS), "MORE_SETTINGS": '{"has_dashboard": false, "later": 1}'}
    assert FunctionSettings.from_environment(environment) == read_settings(has_dashboard=False)


def test_the_signer_ignores_settings_of_a_later_release(monkeypatch):
    known = dict.fromkeys(signer.SignerSettings._fields, "")
    monkeypatch.setenv("SETTINGS", json.dumps(known | {"later": 1}))
    monkeypatch.setattr(signer, "Signer", lambda settings, _session: settings)
    assert signer._signer.__wrapped__()._asdict() == known
