"""Which record ``etcd-aws repair-record`` writes. The rest is tested in the lab."""

from __future__ import annotations

from typing import Any

import pytest

from etcd_aws_cluster.repair.record import look
from tests.builders import a_cohort_record, a_member, a_record
from tests.support.aws_stubs import SESSION, scripted


@pytest.mark.parametrize("later", [[], [{"Name": "/orders/generations/2"}]])
def test_a_deleted_record_is_found_unless_a_later_cluster_has_begun(later: list[Any]) -> None:
    formed, ssm = a_record([a_member(1)]), SESSION.client("ssm")
    outcome = {"Name": "/orders/generations/1/outcome", "Value": formed.to_json()}
    with scripted(ssm) as stub:
        claim = {"Version": 1, "Value": a_cohort_record([1]).to_json()}
        stub.add_response("get_parameter_history", {"Parameters": [claim]})
        for answer in ([outcome], [], later):
            stub.add_response("get_parameters", {"Parameters": answer})
        found = look(ssm, "/orders")
    assert found["record"] == formed.to_json()
    assert found["group"] == ("" if later else formed.group_arn)
