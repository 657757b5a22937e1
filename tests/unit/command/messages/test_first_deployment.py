"""When ``cdk deploy`` warns that no client could use the new cluster."""

import pytest

from etcd_aws.messages.first_deployment import lacks_clients
from etcd_aws_cdk.settings.parse import parse_settings


@pytest.mark.parametrize(
    ("context", "has_notice"),
    [
        ({}, True),
        ({"etcd:client_roles": "shop"}, False),
        ({"etcd:clients": [{"role": "shop", "user": "shop", "admin": True}]}, False),
        ({"etcd:etcd_client_scheme": "http"}, False),
        ({"etcd:pki": "own", "etcd:controller_tls_source": "ssm:/tls"}, False),
        ({"etcd:attach": True}, False),
    ],
)
def test_the_app_reports_missing_clients_only_if_nobody_could_connect(context, has_notice):
    assert lacks_clients(parse_settings(context)) is has_notice
