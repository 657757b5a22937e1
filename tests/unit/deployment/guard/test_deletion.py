"""The resource that lets instances terminate without a final snapshot while the stack is being deleted."""

import json

from etcd_aws_cluster.deployment import guard
from tests.unit.deployment.guard.updates import (
    ACCEPTED,
    new,
)


def test_the_data_may_be_discarded_only_while_the_stack_is_being_deleted(deployed):
    def discard_seconds_after(request_type, resource_type):
        response = deployed.send_request(guard.handle, request_type, new(), resource_type=resource_type)
        assert response["problem"] == ACCEPTED
        return max(0, deployed.store.read().discard_until - deployed.clock.now())

    assert discard_seconds_after("Delete", "Custom::EtcdGuard") == 0
    assert discard_seconds_after("Delete", "Custom::EtcdDeletion") == 30 * 60
    assert json.loads(deployed.store.parameters["discard"])["reason"] == "the stack is being deleted"
    assert discard_seconds_after("Create", "Custom::EtcdDeletion") == 0
    assert json.loads(deployed.store.parameters["discard"])["reason"] == "the stack is in use"


def test_a_deletion_continues_if_parameter_store_fails(deployed):
    deployed.store.fail_next("claim")
    response = deployed.send_request(guard.handle, "Delete", {}, resource_type="Custom::EtcdDeletion")
    assert response["problem"] == ACCEPTED
    assert "discard" not in deployed.store.parameters
