"""Keeps the cluster's DNS records up to date (docs/client-recipes.md#dns-names)."""

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from ...aws.route53 import Domain, wanted_records, write_records
from ...core.errors import ClusterError, NameTakenError
from ...core.observation.view import View
from .setup import UnfinishedSetup

if TYPE_CHECKING:
    from mypy_boto3_route53.client import Route53Client
    from mypy_boto3_route53.type_defs import ResourceRecordSetTypeDef

    from ...core.ports import Clock

_REREAD_INTERVAL_S = 600
_RETRY_S = 30


class DnsSync:
    """Background task that keeps the records up to date.

    While the voters stay the same, the task reads the zone every ten minutes, in case somebody has edited the records.
    After a failed call it backs off, because membership changes have to wait for each call.

    Args:
        may_begin: Whether a cluster that has no records yet may get them.
        may_create_https_record: If false, an SRV record for https is kept up to date, but a missing one stays missing.
    """

    def __init__(
        self,
        *,
        route53: Route53Client,
        domain: Domain,
        schemes: Sequence[str],
        port: int,
        clock: Clock,
        may_begin: Callable[[View], bool] = lambda _: True,
        may_create_https_record: bool = True,
    ) -> None:
        self._route53 = route53
        self._domain = domain
        self._schemes = schemes
        self._port = port
        self._clock = clock
        self._may_create_records = may_begin  # whether a cluster without DNS records may get its first ones
        self._may_create_https_record = may_create_https_record
        self._written: tuple[ResourceRecordSetTypeDef, ...] | None = None  # None after a failed call
        self._next_sync_at = float("-inf")
        self._error: ClusterError | None = None

    def missing(self, view: View) -> UnfinishedSetup:
        """Report a problem or pending work if the DNS records do not point to the current voters."""
        if self._written == wanted_records(view, self._domain, self._schemes, self._port):
            return UnfinishedSetup()
        if isinstance(self._error, NameTakenError):
            return UnfinishedSetup(problems=[str(self._error)])
        if self._error:  # the records may be correct, even if a write has failed
            return UnfinishedSetup(
                pending=[f"the DNS name {self._domain.name} may not point to the members: {self._error}"]
            )
        return UnfinishedSetup(pending=[f"the DNS name {self._domain.name} does not point to the members yet"])

    def run(self, view: View) -> None:
        """Write the records if the voters have changed, or if a retry or a periodic check is due."""
        records = wanted_records(view, self._domain, self._schemes, self._port)
        now = self._clock.monotonic()
        if not records:
            return  # the voters are unknown, so the existing records stay
        has_changed = self._written is not None and self._written != records
        if not has_changed and now < self._next_sync_at:
            return

        # Assume failure, so that an exception below leads to a retry after a pause.
        self._written = None
        self._next_sync_at = now + _RETRY_S
        try:
            only_update = not self._may_create_records(view)  # a new cluster may have to enable authentication first
            is_written = write_records(
                self._route53,
                self._domain,
                records,
                only_update=only_update,
                may_create_https_record=self._may_create_https_record,
            )
        except ClusterError as error:
            self._error = error
            raise

        self._error = None
        if is_written:
            self._written = records
            self._next_sync_at = now + _REREAD_INTERVAL_S
        else:
            self._next_sync_at = now  # creating the first records is not allowed yet, so check in the next call
