"""Checks that an existing hosted zone can hold the cluster's records, before those in the previous zone are deleted."""

import time
from typing import TYPE_CHECKING

from aws_lambda_powertools import Logger
from botocore.exceptions import ClientError

from ..aws.errors import CALL_ERRORS, error_code, error_message
from ..aws.route53 import Domain, is_owner_record

if TYPE_CHECKING:
    from mypy_boto3_route53.client import Route53Client
    from mypy_boto3_route53.type_defs import ResourceRecordSetOutputTypeDef

_RETRY_S = 180
"""The function's policy is only seconds old. Until it works, every zone is denied like another account's zone."""
_RETRY_DELAY_S = 5
_logger = Logger()


def check_zone(route53: Route53Client, domain: Domain) -> str | None:
    """Return why the zone certainly cannot hold the records, or None. An outage of Route 53 proves nothing."""
    try:
        records = _read_first_records(route53, domain.zone_id)
        # Route 53 sorts names by their labels in reverse order, so the records with the zone's name come first.
        zone_name = records[0]["Name"]
    except Exception as error:  # CloudFormation needs a response, whatever has failed
        _logger.exception("could not read the hosted zone")
        return _problem_of(error, domain.zone_id) if isinstance(error, ClientError) else None

    # A zone that the stack has created has the cluster's name, and is deleted when etcd:dns_zone_id is set.
    if zone_name == f"{domain.name}." and any(is_owner_record(record, domain) for record in records):
        return (
            f"etcd:dns_zone_id: {domain.zone_id} already has this cluster's records, which this deployment would "
            "delete. If the stack has created that zone, leave etcd:dns_zone_id empty, or name another zone. If the "
            "records are left from a deleted cluster, delete them."
        )

    # The dots make the names match only in whole labels. A private zone can also be the root, whose name is a dot.
    if zone_name == "." or f".{domain.name}.".endswith(f".{zone_name}"):
        return None
    return (
        f"etcd:dns_zone_id: {domain.zone_id} is the hosted zone {zone_name.removesuffix('.')}, which cannot hold the "
        f"name {domain.name}. Correct the id, or set etcd:dns_zone_name to the zone's name."
    )


def _read_first_records(route53: Route53Client, zone_id: str) -> list[ResourceRecordSetOutputTypeDef]:
    """Return the first page of the zone's records. Raise the last error if the retries do not help."""
    deadline = time.monotonic() + _RETRY_S
    while True:
        try:
            return route53.list_resource_record_sets(HostedZoneId=zone_id)["ResourceRecordSets"]
        except route53.exceptions.NoSuchHostedZone:
            raise
        except CALL_ERRORS:
            if time.monotonic() >= deadline:
                raise
            time.sleep(_RETRY_DELAY_S)


def _problem_of(error: ClientError, zone_id: str) -> str | None:
    """Return what an error proves about the zone, or None if it proves nothing."""
    if error_code(error) == "NoSuchHostedZone":
        return f"etcd:dns_zone_id: there is no hosted zone {zone_id}. Use the id of a private zone of this account."
    if error_code(error) == "AccessDenied":
        return (
            f"etcd:dns_zone_id: access to the hosted zone {zone_id} is denied ({error_message(error)}). The zone must "
            "belong to this account. If it does, allow the call in your organization's service control policies and "
            "in the roles' permissions boundary."
        )
    return None
