"""``etcd-aws restore`` gives up no instance that the controller's record lacks."""

import json

import pytest

from etcd_aws_cluster.api.backup_operations import SelectRestorePoint
from tests.fakes.fake_functions import restore_point
from tests.unit.command.commands.restore.outcomes import assert_refused


@pytest.mark.parametrize(
    "changes",
    [None, {"state": "new", "cluster_id": None, "members": []}, {"state": "retired", "members": []}],
    ids=["no record", "new", "retired"],
)
def test_instances_in_service_are_not_replaced_because_the_record_lacks_them(cluster, changes):
    cluster.has_controller = False
    cluster.functions.respond(SelectRestorePoint, restore_point())
    parameters = cluster.world.store.parameters
    record = json.loads(parameters["record"])
    parameters.clear()  # with the earlier versions, from which readers would recover the record
    if changes:
        parameters["record"] = json.dumps(record | changes | {"previous_version": 0})

    output = assert_refused(cluster, "restore etcd --yes", "nothing was changed")

    assert "etcd-aws repair-record etcd" in output
