"""Tells the AWS errors that the lab has caused from those that the product has caused, by an AwsError's message."""

import re
from typing import Final

from etcd_aws_cluster.api.names import signer_name
from lab.local_aws.faults import FAILURE_MESSAGE

_INJECTED: Final = (
    re.escape(FAILURE_MESSAGE),
    # S3's response to a HEAD request has no body, and so no message.
    r" failed: 50[03]: ",
    # The lab has closed the connection or delayed the response, or the machine is busy.
    r" failed: (ConnectionClosed|ReadTimeout|ConnectTimeout)Error: ",
    # The lab has changed the function's clock. S3 and EC2 have their own words for that.
    r"Signature (expired|not yet current): | failed: (RequestTimeTooSkewed|AuthFailure): ",
    # The failures of STS. The signer calls it without botocore.
    r"GetCallerIdentity failed: (400 Throttling|500 InternalFailure|ProtocolError|(Read|Connect)TimeoutError)",
    # A late read: EC2 does not know a new instance yet. The signer fails then, and the instance's agent asks again.
    r"DescribeInstances for i-[0-9a-f]+ failed: InvalidInstanceID\.NotFound: ",
    # The lab has killed the signer. If the signer has raised an error instead, its own traceback is judged.
    rf"(?<!for )(?<!\S){signer_name('')}\S+ failed: ",
)
# Not the bare 403 of a HEAD request, which a wrong clock causes too.
_DENIAL: Final = r" failed: (AccessDenied|AccessDeniedException|UnauthorizedOperation): "


def is_injected(message: str) -> bool:
    """Whether a fault or a bad habit has caused the error."""
    return any(re.search(pattern, message) for pattern in _INJECTED)


def is_missing_permission(message: str) -> bool:
    """Whether the stack's own policies have denied the call."""
    return re.search(_DENIAL, message) is not None and not is_injected(message)
