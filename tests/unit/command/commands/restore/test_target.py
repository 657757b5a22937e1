"""``etcd-aws restore`` replaces only the cluster that the operator was asked about."""

import pytest


@pytest.mark.parametrize("record", [{}, {"state": "new"}, {"state": "retired"}])
def test_instances_in_service_are_not_replaced_because_the_record_lacks_them(stack, record):
    stack.record = record
    assert stack.refuses("nothing was changed")
    assert "etcd-aws repair-record orders" in stack.messages[-1]


def test_new_instances_have_no_data_to_save(stack):
    stack.record, stack.lifecycle = {"state": "new", "generation": 1}, "Pending:Wait"
    assert stack.restore() == "backup"
    assert not stack.request["replaced"]


def test_nothing_changes_if_another_cluster_has_formed_during_the_prompt(stack, monkeypatch):
    def restore_meanwhile(_question):
        stack.record = {"state": "existing", "generation": 2}
        return "orders"

    monkeypatch.setattr("builtins.input", restore_meanwhile)
    assert stack.refuses("has replaced the cluster meanwhile", ask=True)
