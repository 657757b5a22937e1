"""The controller's part of the checks before a first deployment."""

from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial

import boto3.session
from botocore.exceptions import ClientError

from ..api.findings import Finding, Severity
from ..aws.errors import aws_call, error_code
from ..core.errors import ClusterError, GroupGoneError
from ..runtime.connect import CLIENT_CONFIG, connect
from ..runtime.settings import FunctionSettings
from ..runtime.telemetry import Telemetry


class _InconclusiveError(ClusterError):
    """A call has failed in a way that may be harmless."""


def run_preflight(settings: FunctionSettings, session: boto3.session.Session) -> Sequence[str]:
    """Make each kind of call that a run needs, and return the findings. No instance or member is changed."""
    with ThreadPoolExecutor() as pool:
        findings = pool.map(_finding_of, _calls(settings, session))
        return [finding.to_payload() for finding in findings if finding]


def _calls(settings: FunctionSettings, session: boto3.session.Session) -> Iterator[Callable[[], object]]:
    """Yield one function for each kind of call to check. Each function raises ClusterError if its call fails."""
    cluster = connect(settings, session, Telemetry(settings.cluster_name))

    # A session is not thread-safe, so the clients are created here and not in the calls' threads.
    autoscaling = session.client("autoscaling", config=CLIENT_CONFIG)
    ec2 = session.client("ec2", config=CLIENT_CONFIG)
    route53 = session.client("route53", config=CLIENT_CONFIG)

    def read_group() -> None:
        with suppress(GroupGoneError):  # the check runs before the group is created
            cluster.group.read(also=())

    def complete_hook() -> None:
        """Check the permission to complete hooks, on a made-up instance. A ValidationError means that it is granted."""
        with aws_call("CompleteLifecycleAction", settings.cluster_name):
            try:
                autoscaling.complete_lifecycle_action(
                    AutoScalingGroupName=settings.cluster_name,
                    LifecycleHookName=settings.launch_hook_name,
                    InstanceId="i-00000000000000000",
                    LifecycleActionResult="CONTINUE",
                )
            except ClientError as error:
                # AWS does not document the error for a group that does not exist yet, so other codes only warn.
                if error_code(error) != "ValidationError":
                    raise _InconclusiveError(
                        "A trial call of CompleteLifecycleAction returned "
                        f"{error_code(error)}, which may be harmless. If instances stay in "
                        "Pending:Wait, allow this action in your organization's service control policies"
                    ) from error

    def read_instances() -> None:
        """Check that the controller can call EC2. The response does not matter."""
        with aws_call("DescribeInstances", "the region"):
            ec2.describe_instances(MaxResults=5)

    def read_zone(zone: str) -> None:
        """Check that the controller can read the hosted zone. The response does not matter."""
        with aws_call("ListResourceRecordSets", zone):
            route53.list_resource_record_sets(HostedZoneId=zone, MaxItems="1")

    yield from (read_group, complete_hook, read_instances, cluster.store.read, cluster.store.run_preflight)
    if cluster.tls:
        yield cluster.tls  # calling it fetches the controller's certificate
    yield from cluster.users  # each of these reads an etcd login from its secret
    if settings.domain:
        yield partial(read_zone, settings.domain.zone_id)


def _finding_of(call: Callable[[], object]) -> Finding | None:
    """Make the call. Return its error, or None if it succeeds."""
    try:
        call()
    except _InconclusiveError as error:
        return Finding(str(error), Severity.WARNING)
    except ClusterError as error:
        return Finding(str(error))
    return None
