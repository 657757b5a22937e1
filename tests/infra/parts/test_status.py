"""What the status function knows and may read. tests/infra/test_permissions.py checks that it can change nothing."""

from etcd_aws_cluster.api.handlers import Handler
from etcd_aws_cluster.runtime.settings import FunctionSettings
from tests.infra.parts.declared_clients import SHOP, template_of
from tests.infra.permissions import ACCOUNT, REGION, IamCall, Policies
from tests.support.templates import HTTPS, function, synthesize, text


def test_the_status_function_can_read_the_declared_clients():
    template = template_of(SHOP | {"password": True})
    status, controller = (function(template, handler) for handler in (Handler.STATUS, Handler.CONTROLLER))
    client_id = status["Environment"]["Variables"]["CLIENTS"]
    assert client_id == controller["Environment"]["Variables"]["CLIENTS"]

    parameter = f"arn:aws:ssm:{REGION}:{ACCOUNT}:parameter/etcd-aws-clients/etcd/{client_id}"
    assert Policies(template).mismatches([IamCall("StatusFunction", "ssm:GetParameters", parameter)]) == []


def test_the_status_function_knows_the_endpoint_and_plans_with_the_policy_of_the_controller():
    template = synthesize(HTTPS | {"etcd:dns_zone_name": "etcd.internal"})

    def read(handler):
        variables = function(template, handler)["Environment"]["Variables"]
        return FunctionSettings.from_environment({name: text(value) for name, value in variables.items()})

    assert read(Handler.STATUS).endpoint == "https://etcd.etcd.internal:2379"
    assert read(Handler.STATUS).policy == read(Handler.CONTROLLER).policy
