"""Runs the preflight's checks of the account before anything is deployed, and chooses settings that pass them."""

from collections.abc import Iterator, Mapping, Sequence
from functools import cache, partial
from typing import Any, NamedTuple

from boto3.session import Session
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from etcd_aws_cdk.settings.recommended import LOW_MEMORY
from etcd_aws_cdk.support.subnets import find_egress, read_subnets
from etcd_aws_cluster.api.findings import Finding
from etcd_aws_cluster.aws.account import Account, Check, offered_zones

from ...client.retries import is_transient

SHORT_TIMEOUTS = Config(connect_timeout=2, read_timeout=3, retries={"total_max_attempts": 3})
"""One failed call must not decide a setting, but ``init`` also has to work without a network."""
_FREE_PLAN_TYPES = ("t4g.small", "t3.small")
DEFAULT_CONCURRENCY = 1000
"""No API returns an account's limit for Lambda's memory. But new accounts get less of both, concurrency and memory:
https://docs.aws.amazon.com/lambda/latest/dg/gettingstarted-limits.html
"""


class Members(NamedTuple):
    """The number and the type of a cluster's instances."""

    size: int
    instance_type: str

    def __str__(self) -> str:
        return f"{self.size} x {self.instance_type}"


class Advice(NamedTuple):
    """The result of looking at an account.

    Attributes:
        changes: The settings with which the cluster fits the account.
        messages: The reasons for the changes, and then what the user still has to fix.
        knows_limits: Whether the account's plan, its vCPU quota and Lambda's limits could all be read.
        zone_count: The number of zones that a new VPC gets, if it is known.
        gateway_obstacle: Why the account cannot have a NAT gateway in each of these zones, if that is known.
    """

    changes: Mapping[str, Any]
    messages: Sequence[str]
    knows_limits: bool
    zone_count: int | None = None
    gateway_obstacle: str | None = None


class _Result(NamedTuple):
    """What the checks have found for one choice of members. Checks that could not run are left out."""

    members: Members
    zones: Sequence[str]
    findings: Mapping[Check, Sequence[Finding]]

    @property
    def can_launch(self) -> bool:
        launch_checks = (Check.ZONES, Check.PLAN, Check.QUOTA)
        return not any(finding.is_problem for check in launch_checks for finding in self.findings.get(check, ()))

    @property
    def can_replace_a_member(self) -> bool:
        return self.can_launch and not self.findings.get(Check.QUOTA)


class Request(NamedTuple):
    """The cluster that the user has asked for.

    Attributes:
        production_type: The instance type that the cluster has in production, perhaps only after it has grown.
        vpc_id: Empty for a new VPC.
        may_lower: Whether smaller instances, less memory and AWS's own key for the volumes are acceptable.
    """

    name: str
    members: Members
    production_type: str
    zone_count: int
    vpc_id: str
    has_low_memory: bool
    may_lower: bool


def advise(session: Session, request: Request) -> Advice:
    """Look at the account. Without credentials, a region or the permission to list zones, the advice is empty."""
    try:
        return _Advisor(session, request).advise()
    except (BotoCoreError, ClientError) as error:
        messages = []
        if is_transient(error):
            messages.append(f"Warning: init could not check the account's zones and limits: {error}")
        return Advice(changes={}, messages=messages, knows_limits=False)


class _Advisor:
    """Collects the changes and the messages for one request."""

    def __init__(self, session: Session, request: Request) -> None:
        self._client: Any = cache(partial(session.client, config=SHORT_TIMEOUTS))
        self._request = request
        self._changes: dict[str, Any] = {}
        self._messages: list[str] = []

        self._region_zones = available_zones(self._client("ec2"))
        self._default_zones = self._region_zones[: request.zone_count]  # the stack chooses these
        self._vpc_properties = self._describe_vpc() if request.vpc_id else {}

    def advise(self) -> Advice:
        result = self._choose_members()
        if not self._request.vpc_id and result.zones != self._default_zones:
            self._change({"zones": ",".join(result.zones)}, "An instance type is missing in the region's first zones")

        findings = dict(result.findings)
        is_key_unusable = any(finding.is_problem for finding in findings.get(Check.DEFAULT_KEY, ()))
        if is_key_unusable and self._request.may_lower and self._use_aws_key():
            del findings[Check.DEFAULT_KEY]

        knows_lambda_limits = self._fit_memory()
        for check_findings in findings.values():
            self._messages += map(_describe, check_findings)

        knows_limits = knows_lambda_limits and findings.keys() >= {Check.PLAN, Check.QUOTA}
        if self._request.vpc_id:
            return Advice(self._changes, self._messages, knows_limits)

        zone_count = len(result.zones)
        self._messages += map(_describe, self._check_gateways(1))
        obstacle = next((finding.message for finding in self._check_gateways(zone_count)), None)
        return Advice(self._changes, self._messages, knows_limits, zone_count, obstacle)

    def _check_gateways(self, count: int) -> Sequence[Finding]:
        """Return why a new VPC cannot have this many NAT gateways. Empty also if that cannot be checked."""
        properties = {"Group": self._request.name, "NatGateways": count}
        account = Account(self._client, properties, launches_now=True, retry_s=0)
        return account.completed_checks().get(Check.ADDRESSES, ())

    def _change(self, settings: Mapping[str, Any], reason: str) -> None:
        self._changes |= settings
        self._messages.append(f"{reason}, so init has set {' and '.join(settings)}.")

    def _describe_vpc(self) -> dict[str, Any]:
        """Return the properties with which ``Account`` checks the user's VPC. They are empty if it has no subnets."""
        vpc_id = self._request.vpc_id
        ec2 = self._client("ec2")
        subnets = ec2.describe_subnets(Filters=[{"Name": "vpc-id", "Values": [vpc_id]}])["Subnets"]
        if not subnets:
            missing = Finding(f"{ec2.meta.region_name} has no subnets of {vpc_id}. Check etcd:vpc_id and the region")
            self._messages.append(_describe(missing))
            return {}

        self._messages += map(_describe, _check_egress(ec2, vpc_id))
        account_id = self._client("sts").get_caller_identity()["Account"]
        return {"Subnets": [subnet["SubnetId"] for subnet in subnets], "Zone": "new", "AccountId": account_id}

    def _choose_members(self) -> _Result:
        """Choose the first candidate that can run and be replaced, or else one that can run, or else the request."""
        results: list[_Result] = []
        for members in self._candidates():
            result = self._check(members)
            lacks_a_check = any(earlier.findings.keys() - result.findings.keys() for earlier in results)
            if result.can_launch and lacks_a_check:  # it is unknown whether this candidate is better
                break
            results.append(result)
            if result.can_replace_a_member:
                break
        best = max(results, key=lambda result: (result.can_replace_a_member, result.can_launch))  # the first of equals

        requested = self._request.members
        if best.members != requested:
            changes = {
                name: value for name, value in best.members._asdict().items() if value != getattr(requested, name)
            }
            self._change(changes, f"The account's plan, vCPU quota or zones do not allow {requested}")
        return best

    def _candidates(self) -> Iterator[Members]:
        """Yield the requested members, then other instance types, and then a single member."""
        requested = self._request.members
        if not self._request.may_lower:
            yield requested
            return
        for size in dict.fromkeys([requested.size, 1]):
            for instance_type in dict.fromkeys([requested.instance_type, *_FREE_PLAN_TYPES]):
                yield Members(size, instance_type)

    def _check(self, members: Members) -> _Result:
        zones = self._choose_zones(members.instance_type)
        network = self._vpc_properties or {"Zones": zones}
        properties = {"Group": self._request.name, "InstanceType": members.instance_type, "Size": members.size}
        account = Account(self._client, {**properties, **network, "DefaultKey": True}, launches_now=True, retry_s=0)
        return _Result(members, zones, account.completed_checks())

    def _choose_zones(self, instance_type: str) -> Sequence[str]:
        """Choose a new VPC's zones. They cannot change later, so they should offer production's instance type too."""
        try:
            offering = offered_zones(self._client("ec2"), instance_type)
            offering_both = offering & offered_zones(self._client("ec2"), self._request.production_type)
        except BotoCoreError, ClientError:
            return self._default_zones

        count = len(self._default_zones)
        for suitable in (offering_both, offering):
            zones = [zone for zone in self._region_zones if zone in suitable]
            if len(zones) >= count:
                return zones[:count]
        return self._default_zones

    def _use_aws_key(self) -> bool:
        """Choose AWS's own key for EBS, for which Auto Scaling needs no permission. Return whether it was found."""
        try:
            # In an account that has never used this key, DescribeKey creates it.
            key = self._client("kms").describe_key(KeyId="alias/aws/ebs")["KeyMetadata"]
        except BotoCoreError, ClientError:
            return False
        self._change({"volume_kms_key": key["Arn"]}, "Auto Scaling may not use the account's default key for EBS")
        return True

    def _fit_memory(self) -> bool:
        """Allow for a low limit of Lambda's memory. Return whether Lambda's limits could be read."""
        try:
            concurrency = self._client("lambda").get_account_settings()["AccountLimit"]["ConcurrentExecutions"]
        except BotoCoreError, ClientError:
            return False
        if concurrency >= DEFAULT_CONCURRENCY or self._request.has_low_memory:
            return True

        sign = f"Lambda allows only {concurrency} concurrent executions, and such accounts may limit its memory too"
        if self._request.may_lower:
            self._change(LOW_MEMORY, sign)
        else:
            self._messages.append(
                f"Warning: {sign}. If the deployment fails because of MemorySize, ask AWS Support to raise Lambda's "
                "memory quota, or set function_memory_mib to 512 (docs/backups.md#memory)."
            )
        return True


def _check_egress(ec2: Any, vpc_id: str) -> Iterator[Finding]:  # noqa: ANN401 - boto3's client
    """Yield a problem if the stack would find no subnets with egress in a VPC. Yield nothing if that is unknown."""
    try:
        egress = find_egress(read_subnets(ec2, vpc_id))
    except BotoCoreError, ClientError:
        return
    if egress.suits_defaults:
        return

    remedy = "Add private subnets with a route to a NAT gateway"
    if egress.routed:
        subnet_ids = ",".join(subnet.subnet_id for subnet in egress.routed)
        yield Finding(
            f"The stack cannot choose subnets of {vpc_id} that all have a NAT gateway. To use those that have a "
            f"default route, set subnet_ids to {subnet_ids}"
        )
    elif egress.not_public:
        yield Finding(
            f"The subnets of {vpc_id} are public or have no egress. {remedy}, or use VPC endpoints "
            "(docs/network.md#without-internet-access)"
        )
    else:
        yield Finding(
            f"{vpc_id} has only public subnets, from which Lambda functions cannot call AWS. {remedy}. Or, for a new "
            "VPC, run this command again with --force and without --vpc-id"
        )


def available_zones(ec2: Any) -> list[str]:  # noqa: ANN401 - boto3's client
    """Return the region's availability zones, sorted, and without Local Zones."""
    zones = ec2.describe_availability_zones()["AvailabilityZones"]
    return sorted(
        zone["ZoneName"] for zone in zones if zone["State"] == "available" and zone["ZoneType"] == "availability-zone"
    )


def _describe(finding: Finding) -> str:
    heading = "Fix this before you deploy" if finding.is_problem else "Warning"
    return f"{heading}: {finding.message}."
