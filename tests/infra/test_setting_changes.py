"""Each setting is changed and rolled back, in a running and in a stopped cluster. setting_changes.py has the table."""

from unittest.mock import Mock

import pytest

from etcd_aws_cdk.settings.model import Settings
from etcd_aws_cdk.settings.rules import read_settings
from etcd_aws_cluster.api.handlers import Handler
from etcd_aws_cluster.core.errors import EtcdError
from tests.infra.setting_changes import ACCEPTED, CHANGES
from tests.infra.updates import ClusterUnderUpdate, StackTemplate, changed_checks

pytestmark = pytest.mark.filterwarnings(
    "ignore:No application metrics to publish",
    "ignore:Dimension 'cluster' has already been added",  # Lambda would start a new process for the new name
)


def assert_answer(answer, expected):
    if expected == ACCEPTED:
        assert answer == ACCEPTED
    else:
        assert expected in answer


def templates_of(change):
    before = StackTemplate(change.before)
    after = StackTemplate(change.after)
    if after.replaces_members_of(before):
        after.launch_template_id = "lt-2"
    return before, after


def bucket_of(template):
    function = template.function(Handler.BACKUP)
    return function and function.environment["BACKUP_BUCKET"]


def test_each_setting_gets_another_value_in_some_row():
    changed = set()
    for change in CHANGES.values():
        before = read_settings(change.before)
        after = read_settings(change.after)
        changed |= {name for name in change.values if getattr(before, name) != getattr(after, name)}
    assert Settings.model_fields.keys() - changed == set()


@pytest.mark.parametrize("change", CHANGES.values(), ids=CHANGES)
def test_a_change_gets_its_answer_and_is_rolled_back(change):
    """One test for all situations, so that only one worker has to synthesize the templates."""
    for check in (check_running_cluster, check_stopped_cluster, check_replaced_members):
        with pytest.MonkeyPatch.context() as monkeypatch:
            check(change, monkeypatch)


def check_running_cluster(change, monkeypatch):
    before, after = templates_of(change)
    cluster = ClusterUnderUpdate(monkeypatch, before)

    assert_answer(cluster.update(before, after), change.running)
    if change.running == ACCEPTED:
        assert cluster.can_log_in(after.function(Handler.CONTROLLER))
        if bucket_of(after) not in {None, bucket_of(before)}:
            assert cluster.s3.objects[bucket_of(after)], "the new bucket has no snapshot"

    assert cluster.roll_back(after, before) == ACCEPTED


def check_stopped_cluster(change, monkeypatch):
    before, after = templates_of(change)
    cluster = ClusterUnderUpdate(monkeypatch, before)
    cluster.stop()

    assert_answer(cluster.update(before, after), change.stopped)
    if change.stopped == ACCEPTED:
        assert bucket_of(after) == bucket_of(before), "the next start would not find its snapshot"
        assert cluster.can_log_in(after.function(Handler.CONTROLLER))

    assert cluster.roll_back(after, before) == ACCEPTED


def check_replaced_members(change, monkeypatch):
    """The deployment fails only after its instance refresh, and a member has died meanwhile."""
    before, after = templates_of(change)
    if change.running != ACCEPTED or not after.replaces_members_of(before):
        return
    before.launch_template_id = "lt-0"
    after.launch_template_id = "lt-1"
    cluster = ClusterUnderUpdate(monkeypatch, after)
    cluster.kill(0)

    assert_answer(cluster.roll_back(after, before, changed_checks(before, after)), change.late_rollback)


def test_a_completed_downgrade_is_rolled_back_without_a_snapshot(monkeypatch):
    """All members run the older etcd, so only the stack's status tells this rollback from an upgrade."""
    before, after = templates_of(CHANGES["an older patch release"])
    before.launch_template_id = "lt-0"
    after.launch_template_id = "lt-1"
    cluster = ClusterUnderUpdate(monkeypatch, after)
    cluster.etcd.on_snapshot = Mock(side_effect=EtcdError("the snapshot broke off"))

    assert cluster.roll_back(after, before, changed_checks(before, after)) == ACCEPTED
    cluster.etcd.on_snapshot.assert_called()
