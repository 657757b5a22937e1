"""Checks the account's limits before a run creates anything."""

from collections.abc import Iterator
from contextlib import suppress
from functools import cache, partial
from typing import Any

import boto3.session
from botocore.exceptions import BotoCoreError, ClientError

from etcd_aws.commands.init.account_limits import DEFAULT_CONCURRENCY, SHORT_TIMEOUTS, Members, available_zones
from etcd_aws_cdk.settings.model import Settings
from etcd_aws_cluster.api.findings import Finding, Severity
from etcd_aws_cluster.aws.account import Account, Check, offered_zones

_VPC_QUOTA_CODE = "L-F678F1CE"
"""VPCs per Region."""


class AccountLimitError(Exception):
    """The first deployment would certainly exceed a limit of the account."""


def check_limits(session: boto3.session.Session, settings: Settings, peak: Members) -> list[str]:
    """Return warnings about the account. A check that cannot run blocks nothing.

    Args:
        settings: The settings of the first deployment.
        peak: The most instances that a later step runs at once.

    Raises:
        AccountLimitError: The first deployment cannot work.
    """
    limits = _Limits(session, settings)
    findings = [*limits.of_first_deployment(), *limits.of_vpcs(), *limits.of_lambda(), *limits.of_later_steps(peak)]

    problems = [f"- {finding.message}." for finding in findings if finding.is_problem]
    if problems and settings.preflight:
        introduction = f"nothing was created, because the first deployment would fail in {session.region_name}:"
        remedy = 'To change a setting other than the size, use ARGS="-c etcd:NAME=VALUE".'
        raise AccountLimitError("\n".join([introduction, *problems, remedy]))
    return [f"Warning: {finding.message}." for finding in findings]


def zones_offering(ec2: Any, *instance_types: str) -> list[str]:  # noqa: ANN401 - boto3's client
    """Return the zones that offer all these instance types. The list is also empty if EC2 cannot be asked."""
    try:
        offerings = [offered_zones(ec2, instance_type) for instance_type in instance_types]
        return sorted(set(available_zones(ec2)).intersection(*offerings))
    except BotoCoreError, ClientError:
        return []


class _Limits:
    def __init__(self, session: boto3.session.Session, settings: Settings) -> None:
        self._client: Any = cache(partial(session.client, config=SHORT_TIMEOUTS))
        self._region = session.region_name
        self._settings = settings

    def of_first_deployment(self) -> Iterator[Finding]:
        settings = self._settings
        properties: dict[str, object] = {}
        if not settings.vpc_id and settings.egress == "nat":
            properties["NatGateways"] = settings.nat_gateways
        if not (settings.volume_kms_key or settings.kms_key or settings.ami_id):  # an image can have its own key
            properties["DefaultKey"] = True

        findings_by_check = self._check(Members(settings.size, settings.instance_type), **properties)
        for findings in findings_by_check.values():
            yield from (finding for finding in findings if finding.is_problem)  # the deployment reports the others
        for check in (Check.ZONES, Check.PLAN, Check.QUOTA):
            if check not in findings_by_check:
                yield Finding(f"{check} could not be checked", Severity.WARNING)

    def of_later_steps(self, peak: Members) -> Iterator[Finding]:
        for findings in self._check(peak).values():
            for finding in findings:
                if finding.is_problem:
                    yield Finding(f"A later step will probably fail. {finding.message}", Severity.WARNING)

    def of_vpcs(self) -> Iterator[Finding]:
        if self._settings.vpc_id:
            return
        try:
            response = self._client("service-quotas").get_service_quota(ServiceCode="vpc", QuotaCode=_VPC_QUOTA_CODE)
            account = self._client("sts").get_caller_identity()["Account"]
            vpcs = self._client("ec2").describe_vpcs()["Vpcs"]
        except BotoCoreError, ClientError:
            yield Finding("The quota of VPCs could not be checked", Severity.WARNING)
            return

        quota = int(response["Quota"]["Value"])
        own_vpcs = [vpc for vpc in vpcs if vpc["OwnerId"] == account]  # a shared VPC counts for its owner
        if len(own_vpcs) >= quota:
            yield Finding(
                f"The run needs a VPC, and the account's quota of {quota} is used up. Delete a VPC, choose another "
                "region, or raise the quota with `aws service-quotas request-service-quota-increase "
                f"--region {self._region} --service-code vpc --quota-code {_VPC_QUOTA_CODE} "
                f"--desired-value {len(own_vpcs) + 1}`"
            )

    def of_lambda(self) -> Iterator[Finding]:
        """Only warn, because no API returns the limit for memory."""
        if self._settings.function_memory_mib:
            return
        with suppress(BotoCoreError, ClientError):
            concurrency = self._client("lambda").get_account_settings()["AccountLimit"]["ConcurrentExecutions"]
            if concurrency < DEFAULT_CONCURRENCY:
                yield Finding(
                    f"Lambda allows only {concurrency} concurrent executions, and such accounts may limit its memory "
                    'too. If the deployment fails because of MemorySize, use ARGS="-c etcd:function_memory_mib=512"',
                    Severity.WARNING,
                )

    def _check(self, members: Members, **properties: object) -> dict[Check, list[Finding]]:
        """Run the checks of the stack's own preflight."""
        properties |= {
            "Group": self._settings.cluster_name,
            "InstanceType": members.instance_type,
            "Size": members.size,
            "Zones": self._possible_zones(),
        }
        return Account(self._client, properties, launches_now=True, retry_s=0).completed_checks()

    def _possible_zones(self) -> list[str]:
        if self._settings.zones:
            return self._settings.zones.split(",")
        try:
            return available_zones(self._client("ec2"))
        except BotoCoreError, ClientError:
            return []
