"""What a client loses at the signer when its declaration changes. tests/lab/test_deployed_signer.py has real STS.

Also tests lambda_src/etcd_aws_cluster/aws/clients.py.
"""

import pytest
from urllib3.exceptions import ProtocolError

from etcd_aws_cluster.api.clients import Client
from etcd_aws_cluster.certificates.signer import RefusedError
from etcd_aws_cluster.core.errors import AwsError
from tests.unit.certificates.signer_harness import SHOP, sts_response


def test_a_role_that_was_removed_from_its_client_gets_no_certificate(signing):
    signing.declare(SHOP._replace(role=""))
    with pytest.raises(RefusedError, match="the role shop-role is not in"):
        signing.certificate()


def test_a_client_without_a_user_gets_a_certificate_without_a_name(signing):
    signing.declare(Client(role="shop-role", certificate_hours=48))
    assert signing.certificate() == ("O=orders", 48)


def test_a_shorter_validity_applies_to_the_next_certificate(signing):
    signing.declare(SHOP._replace(certificate_hours=2))
    assert signing.certificate() == ("CN=shop,O=orders", 2)


@pytest.mark.parametrize(("code", "expected"), [("Throttling", AwsError), ("ExpiredToken", RefusedError)])
def test_throttling_by_sts_is_not_reported_as_a_refusal(signing, code, expected):
    signing.sts.return_value = sts_response(400, Code=code)

    with pytest.raises(expected, match=code):
        signing.certificate()


@pytest.mark.parametrize("failure", [ProtocolError(), sts_response(500)], ids=["closed connection", "500"])
def test_one_failed_call_to_sts_does_not_fail_a_request(signing, failure):
    signing.sts.side_effect = [failure, signing.sts.return_value]

    assert signing.certificate() == ("CN=shop,O=orders", 48)
