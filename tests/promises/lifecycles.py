"""Takes simulated clusters through every stage, with the controller of whichever release is on the path.

As a program, it reads a JSON list of other releases' parameters. It prints what this release's controller has stored,
and what this release makes of those parameters. So it may use only what each release since 0.5.0 has.
"""

import json
import sys
from datetime import timedelta

from etcd_aws_cluster.api.restore import RestoreRequest
from etcd_aws_cluster.core.errors import SnapshotError
from tests.fakes.fake_store import FakeStore
from tests.world import formed

try:
    from etcd_aws_cluster.core.facts.policy import Policy
    from etcd_aws_cluster.core.stored.record import ClusterRecord
except ModuleNotFoundError:  # up to 0.6.0, the core has no folders
    from etcd_aws_cluster.core.policy import Policy
    from etcd_aws_cluster.core.record import ClusterRecord


def stop_and_start(world):
    world.group.desired = 0
    world.live(minutes=3)
    world.group.desired = 3
    world.live(minutes=3)


def cancelled_stop(world):
    world.backups.failures = [SnapshotError("S3 refuses")] * 100
    world.group.desired = 0
    world.live(minutes=1)
    world.group.desired = 3
    world.live(minutes=1)


def restore(world):
    request = RestoreRequest(
        id="a1", key="manual.db", version="v7", group_arn=world.store.record.group_arn, replaces_generation=1
    )
    world.store.parameters.now = world.clock.now()
    world.store.parameters["restore-request"] = request.to_json()
    world.live(minutes=5)


def repair(world):
    world.live(minutes=4)  # the members compare their data
    world.damage(world.group.in_service()[0])
    world.live(minutes=8)


def total_loss(world):
    world.backups.take_hourly(world.clock.now())
    for instance_id in world.group.instances:
        world.group.lose(instance_id)
    world.live(minutes=6)


def history(lifecycle):
    """Return each version of the record, and each report on a final snapshot."""
    world = formed(policy=Policy(oldest_recovery=timedelta(hours=1)))
    assert world.write()
    lifecycle(world)
    versions = world.store.parameters.versions
    return {"record": versions["record"], "last-snapshot": versions["last-snapshot"]}


def histories():
    lifecycles = (stop_and_start, cancelled_stop, restore, repair, total_loss)
    return {lifecycle.__name__: history(lifecycle) for lifecycle in lifecycles}


def rewrite(name, text):
    """Return a parameter's value after this release has read it and has written it again."""
    if name == "record":
        return ClusterRecord.from_json(text).to_json()

    store = FakeStore()
    store.parameters[name] = text
    store.write_final_snapshot(store.read().final_snapshot)
    return store.parameters[name]


if __name__ == "__main__":
    rewritten = [rewrite(name, text) for name, text in json.load(sys.stdin)]
    json.dump({"histories": histories(), "rewritten": rewritten}, sys.stdout)
