"""``etcd-aws list``."""

import json

import pytest

from etcd_aws.__main__ import main
from etcd_aws.errors import CommandError
from tests.fakes.fake_functions import STATUS
from tests.support.statuses import status
from tests.world import formed


@pytest.fixture
def _only_orders_answers(functions):
    found = status(formed())
    found["members"] = [{**each, "version": "3.7.4"} for each in found["members"]]

    def respond(call):
        if call.cluster != "orders":
            raise CommandError("denied")
        return found

    functions.respond(STATUS, respond)


@pytest.mark.usefixtures("region_with_clusters", "_only_orders_answers")
def test_clusters_that_have_a_group_are_listed_with_health_and_version(capsys):
    assert main(["list"]) == 0
    printed = capsys.readouterr()
    assert printed.err == "etcd-aws: users: denied\n"
    assert printed.out.splitlines() == [
        "NAME    HEALTH   VERSION  INSTANCES",
        "orders  healthy  3.7.4    1 of 3",
        "users   unknown  -        0 of 0",
    ]


@pytest.mark.usefixtures("region_with_clusters", "_only_orders_answers")
def test_the_list_is_available_as_json(capsys):
    assert main(["list", "--json"]) == 0
    rows = [(each["name"], each["health"], each["versions"]) for each in json.loads(capsys.readouterr().out)]
    assert rows == [("orders", "healthy", ["3.7.4"]), ("users", "unknown", [])]
