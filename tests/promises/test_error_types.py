"""Released commands compare the name of the exception with which a function has failed."""

import pytest
from botocore.exceptions import ClientError

from etcd_aws_cluster.aws.errors import aws_call
from etcd_aws_cluster.core.errors import AwsError


@pytest.mark.parametrize("code", ["AccessDeniedException", "ThrottlingException"])
def test_a_failed_call_to_aws_is_reported_as_aws_error(code):
    with pytest.raises(AwsError) as failure, aws_call("GetParameters", "record"):
        raise ClientError({"Error": {"Code": code, "Message": "no"}}, "GetParameters")

    assert failure.type.__name__ == "AwsError"
