"""What real etcd does with the variables in a host's files."""

from contextlib import closing, suppress
from http import HTTPStatus

import pytest
import requests

from etcd_aws_cdk.settings.etcd_versions import LISTED_MINORS
from etcd_aws_cdk.settings.rules import read_settings
from etcd_aws_cdk.user_data.host_files import agent_environment
from tests.support.real_etcd import WAIT_S, RealEtcd, eventually, find_binary

pytestmark = pytest.mark.real_etcd


def status_of(url):
    """Return None while etcd does not listen."""
    with suppress(requests.ConnectionError), requests.Session() as session:
        session.trust_env = False
        return session.get(url, timeout=WAIT_S).status_code
    return None


@pytest.mark.parametrize("minor", LISTED_MINORS)
def test_a_debug_log_opens_no_page_with_the_requests_of_other_clients(minor, tmp_path, monkeypatch):
    context = {"etcd:etcd_version": minor, "etcd:auth": "manual", "etcd:etcd_flags": "--log-level=debug"}
    level_on_hosts = agent_environment(read_settings(context), "arm64")["ETCD_LOG_LEVEL"]

    with closing(RealEtcd(find_binary(minor), tmp_path)) as hosts:
        for name, level in (("ours", level_on_hosts), ("plain", "debug")):
            monkeypatch.setenv("ETCD_LOG_LEVEL", level)
            hosts.form([name])

        for page in ("/debug/requests", "/debug/pprof/"):
            assert eventually(lambda: status_of(hosts.endpoint("ours") + page)) == HTTPStatus.NOT_FOUND  # noqa: B023
            assert eventually(lambda: status_of(hosts.endpoint("plain") + page)) == HTTPStatus.OK  # noqa: B023

        eventually(lambda: status_of(hosts.endpoint("ours") + "/health") == HTTPStatus.OK)
        eventually(lambda: '"level":"debug"' in (tmp_path / "ours.log").read_text())
