"""The diagnostics keep the reason for a real etcd's exit."""

from contextlib import closing

import pytest

from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED
from tests.support.member_logs import FORMS, summaries_by_instance
from tests.support.real_etcd import RealEtcd, eventually, find_binary

pytestmark = pytest.mark.real_etcd

REASONS_BY_FLAG = {
    "--election-timeout=1": "should be at least as 5 times",
    "--no-such-flag": "flag provided but not defined",
    "--data-dir=/dev/null/data": "not a directory",
}


def log_of_start(folder, name, *flags):
    log = folder / f"{name}.log"
    with closing(RealEtcd(find_binary(RECOMMENDED), folder, flags)) as etcd:
        etcd.form([name])
        eventually(lambda: not etcd.is_running(name) or "ready to serve client requests" in log.read_text())
    return log.read_text().splitlines()


@pytest.mark.parametrize(("flag", "reason"), REASONS_BY_FLAG.items())
def test_the_reason_is_kept_with_its_instance_while_other_members_keep_logging(tmp_path, flag, reason):
    good_start = log_of_start(tmp_path, "good")
    failed_start = log_of_start(tmp_path, "failed", flag)
    logs = {"i-1": good_start, "i-2": [*good_start, *failed_start, *good_start], "i-3": good_start}

    for form in FORMS:
        summaries = summaries_by_instance(form, logs)
        assert [instance for instance, summary in summaries.items() if reason in summary] == ["i-2"]
        assert summaries["i-2"].count('"level": "info"') <= 5
