"""A function may crash on a failed AWS call only if the lab has made the call fail."""

import json

import pytest
from botocore.exceptions import ClientError, ConnectionClosedError, ParamValidationError, ReadTimeoutError
from botocore.parsers import create_parser

from etcd_aws_cluster.api.names import backup_name, signer_name
from etcd_aws_cluster.aws.errors import aws_call
from etcd_aws_cluster.core.errors import AwsError
from lab.local_aws.faults import Fault, failure
from lab.torture.checker import unexpected_errors

PROTOCOLS = {"ssm": "json", "lambda": "rest-json", "autoscaling": "query", "ec2": "ec2", "s3": "rest-xml"}
SIGNER = signer_name("etcd")


def injected(service, code, status, *, has_body=True):
    """Return what botocore raises for the response that the lab sends in place of the service."""
    protocol = PROTOCOLS[service]
    request_headers = {"content-type": "application/x-www-form-urlencoded"} if protocol in {"query", "ec2"} else {}
    status, headers, body = failure(Fault("any", code=code, status=status), service, request_headers)
    response = {"status_code": status, "headers": headers, "body": body if has_body else b""}
    return ClientError(create_parser(protocol).parse(response, None), "Call")


def refusal(code, message="no"):
    return ClientError({"Error": {"Code": code, "Message": message}}, "Call")


def logged(error):
    with pytest.raises(AwsError) as raised, aws_call("Call", SIGNER):
        raise error
    return f"etcd_aws_cluster.core.errors.AwsError: {raised.value}"


def is_accepted(function, error):
    frame = f'  File "/code/etcd_aws_cluster/{function}/function.py", line 8, in handle'
    return not unexpected_errors(["Traceback (most recent call last):", frame, logged(error)])


@pytest.mark.parametrize("function", ["status", "backup"])
@pytest.mark.parametrize(
    "error",
    [
        *(injected(service, "InternalFailure", 500) for service in PROTOCOLS),
        *(injected(service, "AccessDeniedException", 400) for service in PROTOCOLS),
        injected("s3", "SlowDown", 503, has_body=False),
        refusal("InvalidSignatureException", "Signature expired: 20260101T000000Z is now earlier than"),
        refusal("SignatureDoesNotMatch", "Signature not yet current: 20260101T020000Z is still later than"),
        refusal("RequestTimeTooSkewed"),
        ConnectionClosedError(endpoint_url="url"),
        ReadTimeoutError(endpoint_url="url"),
        AwsError("GetCallerIdentity failed: 400 Throttling"),
        AwsError("DescribeInstances for i-0a1 failed: InvalidInstanceID.NotFound: The instance ID does not exist"),
        AwsError(f"{SIGNER} failed: the process has ended"),
    ],
)
def test_an_injected_failure_is_accepted(function, error):
    assert is_accepted(function, error)


@pytest.mark.parametrize("function", ["status", "backup"])
@pytest.mark.parametrize("code", ["AccessDenied", "AccessDeniedException", "UnauthorizedOperation"])
def test_a_denial_by_the_stacks_own_policies_is_found(function, code):
    assert not is_accepted(function, refusal(code))


@pytest.mark.parametrize(
    "error", [refusal("ValidationError"), refusal("ThrottlingException"), ParamValidationError(report="no Name")]
)
def test_another_failure_that_was_not_injected_is_found(error):
    assert not is_accepted("status", error)


def test_the_backup_functions_log_entry_may_report_a_deleted_backup_but_no_denial():
    def problems(code):
        entry = {"level": "ERROR", "function_name": backup_name("etcd"), "exception_name": "AwsError"}
        return unexpected_errors([json.dumps(entry | {"exception": logged(refusal(code))})])

    assert problems("NoSuchKey") == []
    assert problems("AccessDenied")
