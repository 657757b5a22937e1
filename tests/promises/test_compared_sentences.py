"""Sentences of the stack that installed commands compare. Rewording one would change what those commands do.

Today's command uses fields and codes. It compares only what earlier stacks send, which can no longer change.
"""

from types import SimpleNamespace
from unittest.mock import Mock

from etcd_aws_cluster.api.stage import STOP_OBSTACLES, StopObstacle
from etcd_aws_cluster.controller import function as controller_function
from etcd_aws_cluster.core.errors import AwsError


def test_restore_of_0_5_0_still_asks_before_it_terminates_hosts_that_cannot_be_replaced():
    """It asks only if ``size_zero`` in the status is exactly this sentence."""
    sentence = STOP_OBSTACLES[StopObstacle.HOSTS_CANNOT_RESTORE]
    assert sentence == "new instances could not restore the data (docs/attach.md#size-0)"


def test_enable_up_to_0_5_0_still_finds_the_outcome_of_a_run(monkeypatch):
    """It looks for these two messages at the end of the controller's log."""
    logger = Mock()
    monkeypatch.setattr(controller_function, "logger", logger)
    controller = SimpleNamespace(run=Mock(side_effect=[Mock(), AwsError("denied")]), telemetry=Mock())

    controller_function.reconcile(controller, float)
    controller_function.reconcile(controller, float)

    assert logger.info.call_args.args[0] == "run"
    assert controller.telemetry.warning.call_args.args[0] == "run failed"
