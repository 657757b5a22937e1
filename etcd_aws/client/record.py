"""Reads the controller's record, and other parameters of a cluster."""

from __future__ import annotations

from typing import Any, NamedTuple

from etcd_aws_cluster.api.parameters import Parameter
from etcd_aws_cluster.api.record_summary import RecordSummary

from ..errors import CommandError


class StoredValue(NamedTuple):
    """One version of a parameter. ``written_at`` is in epoch seconds, by AWS's clock."""

    text: str
    version: int
    written_at: int


def read_parameter(ssm: Any, name: str) -> StoredValue | None:  # noqa: ANN401 - boto3's client
    """Return a parameter's value, or None if it does not exist. A name that ends in ``:N`` selects version N."""
    try:
        parameter = ssm.get_parameter(Name=name)["Parameter"]
    except ssm.exceptions.ParameterNotFound:
        return None
    return StoredValue(parameter["Value"], parameter["Version"], int(parameter["LastModifiedDate"].timestamp()))


def read_record(ssm: Any, cluster: str) -> RecordSummary | None:  # noqa: ANN401 - boto3's client
    """Return the cluster's record; None if no cluster has begun to form.

    Raises:
        CommandError: The record is damaged.
    """
    name = Parameter.RECORD.of(cluster)
    stored = read_parameter(ssm, name)
    while stored:
        try:
            record = RecordSummary.from_json(stored.text)
        except ValueError as error:
            raise CommandError(
                f"the parameter {name} is damaged. Repair it first: etcd-aws repair-record {cluster}"
            ) from error

        # previous_version is the version that the writer had read. If that is not the version just before this one, the
        # writer has lost a race, so its record is skipped (docs/contributing/decisions/0022). A record that was written
        # by hand has no previous_version, and is never stale.
        is_stale = record.previous_version not in {None, stored.version - 1}
        if not is_stale or stored.version == 1:  # the first version has no predecessor to fall back to
            return record
        stored = read_parameter(ssm, f"{name}:{stored.version - 1}")
    return None
