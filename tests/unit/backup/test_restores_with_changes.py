"""The second part of the daily restore test, which applies the continuous backup's changes to a snapshot."""

from unittest.mock import Mock

import pytest

from etcd_aws_cluster.backup.inspection import Findings
from etcd_aws_cluster.backup.restores import Restores
from etcd_aws_cluster.backup.trial_restore import CannotRunError
from etcd_aws_cluster.core.errors import SnapshotError

SNAPSHOT = {"time": "2027-01-01T00:00:00+00:00", "key": "hourly.db", "version": "1", "bytes": 100}


def run_restore_test(findings_with_changes):
    """Run the test on a snapshot that passes without its changes."""
    stored = Mock(snapshot=SNAPSHOT)
    backups = Mock(own=lambda: iter([stored]))
    points = Mock(for_restore_test=lambda: Mock(base=stored))
    inspector = Mock(stored=lambda _: Findings(keys=2), written=lambda _: findings_with_changes)
    return Restores(backups, points, inspector).test()


def test_both_parts_report_their_keys():
    result = run_restore_test(Findings(keys=3))
    assert (result["outcome"], result["keys"], result["keys_with_changes"]) == ("passed", 2, 3)


def test_changes_that_cannot_be_restored_fail_the_test():
    with pytest.raises(SnapshotError, match="cannot be restored: it is damaged"):
        run_restore_test(Findings(problem="it is damaged"))


def test_a_skip_fails_the_test_only_if_more_memory_would_help():
    assert run_restore_test(Findings(skipped=["Too large."]))["outcome"] == "skipped"
    with pytest.raises(CannotRunError, match="etcd:function_memory_mib"):
        run_restore_test(Findings(skipped=["Too large."], needs_more_memory=True))
