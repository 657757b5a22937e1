"""A restore says that it continues without the command only once the controller has begun it."""

import pytest

from tests.fakes.fake_session import aws_error
from tests.support.operations import scale

CONTINUES = "continues without this command"
NOT_BEGUN = "is not known to have begun"


@pytest.mark.parametrize(
    ("error", "report"),
    [
        (aws_error("ValidationError", 400), "the restore has not begun, because AWS has refused to start etcd"),
        (aws_error("InternalFailure", 500), NOT_BEGUN),
        (KeyboardInterrupt(), NOT_BEGUN),
    ],
    ids=["refused", "outage", "interrupted"],
)
def test_a_restore_that_cannot_start_the_group_has_not_begun_and_can_be_repeated(cluster, backup, error, report):
    name, data = backup
    later_writes = cluster.world.written - data
    scale(cluster.world, 0)
    update = cluster.update_auto_scaling_group

    def fail_to_resize(**request):
        if "DesiredCapacity" in request:
            raise error
        update(**request)

    cluster.update_auto_scaling_group = fail_to_resize
    exit_code, output = cluster.run(f"restore etcd {name} --yes")
    assert exit_code != 0
    assert report in output
    assert "run this command again" in output
    assert CONTINUES not in output
    assert cluster.world.store.record.restore_progress is None

    cluster.update_auto_scaling_group = update
    exit_code, output = cluster.run(f"restore etcd {name} --yes")
    assert exit_code == 0, output
    assert cluster.world.data() >= data
    assert later_writes.isdisjoint(cluster.world.data())


@pytest.mark.usefixtures("backup")
@pytest.mark.parametrize("has_begun", [False, True])
def test_an_interrupted_restore_continues_only_if_it_has_begun(cluster, has_begun):
    cluster.has_controller = has_begun
    cluster.world.backups.failures = [None]  # so that the restore takes some more steps
    cluster.interrupt_at_step(1)

    exit_code, output = cluster.run("restore etcd --yes")

    assert exit_code == 130
    assert (CONTINUES in output, NOT_BEGUN in output) == (has_begun, not has_begun)
