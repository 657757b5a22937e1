"""The record in memory: the shipped adapter with a dict in place of Parameter Store."""

from collections import UserDict
from datetime import UTC, datetime
from functools import lru_cache
from types import SimpleNamespace
from typing import Any

from botocore.exceptions import ClientError

from etcd_aws_cluster.aws.parameter_store import SsmRecordStore
from etcd_aws_cluster.aws.report_store import SsmReportStore
from etcd_aws_cluster.core.stored.record import ClusterRecord

from .failures import Failures

OUTCOME = "/outcome"

parse_record = lru_cache(maxsize=1024)(ClusterRecord.from_json)
"""A simulation reads the same record thousands of times. Records are immutable, so the readers can share one."""


class Parameters(UserDict[str, str]):
    """Parameter values by name, with the calls of boto3's client for Parameter Store.

    Attributes:
        now: The time that the next write gets, in epoch seconds.
        changes: The number of writes and deletions.
        versions: All values of each parameter, the oldest first.
        is_standard_tier_full: Whether the region has as many standard parameters as AWS allows.
    """

    def __init__(self) -> None:
        self.now = 0.0
        self.changes = 0
        self.versions: dict[str, list[str]] = {}
        self.is_standard_tier_full = False
        self._advanced: set[str] = set()
        self._written_at: dict[tuple[str, int], float] = {}
        super().__init__()

    def __setitem__(self, name: str, text: str) -> None:
        self.changes += 1
        self.versions.setdefault(name, []).append(text)
        self._written_at[name, len(self.versions[name])] = self.now
        super().__setitem__(name, text)

    def __delitem__(self, name: str) -> None:
        self.changes += 1
        del self.versions[name]
        self._advanced.discard(name)
        super().__delitem__(name)

    def clear(self) -> None:
        """Delete all parameters with their versions. UserDict would bypass ``__delitem__``."""
        for name in list(self):
            del self[name]

    def get_parameters(self, *, Names: list[str]) -> dict[str, Any]:  # noqa: N803 - boto3's
        parameters = []
        for reference in Names:
            name, _, version = reference.removeprefix("/").partition(":")
            if name not in self:
                continue

            number = int(version or len(self.versions[name]))
            parameter = {
                "Name": f"/{name}",
                "Value": self.versions[name][number - 1],
                "Version": number,
                "LastModifiedDate": datetime.fromtimestamp(self._written_at[name, number], UTC),
            }
            if version:
                parameter["Selector"] = f":{version}"
            parameters.append(parameter)
        return {"Parameters": parameters}

    def get_parameters_by_path(self, *, Path: str, Recursive: bool = False) -> dict[str, Any]:  # noqa: N803
        prefix = f"{Path.removeprefix('/')}/"
        names = sorted(name for name in self if name.startswith(prefix))
        if not Recursive:
            names = [name for name in names if "/" not in name.removeprefix(prefix)]
        return self.get_parameters(Names=names)

    def get_parameter_history(self, *, Name: str) -> dict[str, Any]:  # noqa: N803
        versions = self.versions.get(Name.removeprefix("/"))
        if versions is None:
            raise ClientError({"Error": {"Code": "ParameterNotFound", "Message": Name}}, "GetParameterHistory")
        return {"Parameters": [{"Version": number, "Value": text} for number, text in enumerate(versions, start=1)]}

    def get_paginator(self, operation: str) -> SimpleNamespace:
        return SimpleNamespace(paginate=lambda **request: [getattr(self, operation)(**request)])

    def put_parameter(self, *, Name: str, Value: str, Overwrite: bool, Type: str, Tier: str, Description: str = ""):  # noqa: N803
        assert len(Description) <= 1024, "AWS's limit"
        assert Type == "String"
        name = Name.removeprefix("/")
        if name in self and not Overwrite:
            raise ClientError({"Error": {"Code": "ParameterAlreadyExists", "Message": Name}}, "PutParameter")
        self._choose_tier(name, Tier)
        self[name] = Value
        return {"Version": len(self.versions[name])}

    def _choose_tier(self, name: str, tier: str) -> None:
        if name in self._advanced:
            refusal = {"Code": "ValidationException", "Message": "This parameter uses the advanced-parameter tier."}
        elif name not in self and self.is_standard_tier_full:
            refusal = {"Code": "ParameterLimitExceeded", "Message": name}
        else:
            assert tier == "Standard", "other tiers cost money, and cannot be changed back"
            return

        if tier != "Advanced":
            raise ClientError({"Error": refusal}, "PutParameter")
        self._advanced.add(name)

    def delete_parameters(self, *, Names: list[str]) -> None:  # noqa: N803
        assert len(Names) <= 10, "AWS's limit"
        for name in Names:
            self.pop(name.removeprefix("/"), None)


class FailingParameters:
    """boto3's client for Parameter Store, with injected failures. ``FakeStore`` lists the names of the calls."""

    def __init__(self, parameters: Parameters, failures: Failures) -> None:
        self._parameters = parameters
        self._failures = failures

    def get_parameters(self, **request: Any) -> dict[str, Any]:
        with self._failures.during("read"):
            return self._parameters.get_parameters(**request)

    def put_parameter(self, **request: Any) -> dict[str, Any]:
        with self._failures.during(_write_call(request["Name"])):
            return self._parameters.put_parameter(**request)


def _write_call(parameter_name: str) -> str:
    """Return the name under which ``fail_next`` and ``calls`` know a write of this parameter."""
    if parameter_name == "/record":
        return "write"
    if parameter_name == "/initial-cluster":
        return "write_initial_cluster"
    if parameter_name.endswith(OUTCOME):
        return "conclude"
    return "claim"


class FakeStore(SsmRecordStore):
    """The port ``RecordStore``.

    ``fail_next`` makes one of these calls fail, and ``calls`` counts them:

    - ``read``: any read.
    - ``write``: a write of the record.
    - ``write_initial_cluster``: a write of the plain member list.
    - ``conclude``: a write of a claim's outcome.
    - ``claim``: a write of a claim, or of any other parameter.

    Attributes:
        parameters: The values by name, without the prefix: ``record``, ``initial-cluster``, ``generations/1``,
            ``generations/1/outcome``.
        ssm: The client that the adapters call.
        reports: The port ``ReportStore``, with the same parameters and the same failures.
    """

    def __init__(self) -> None:
        self.parameters = Parameters()
        self._failures = Failures()
        self.fail_next = self._failures.fail_next
        self.calls = self._failures.calls
        self.ssm = FailingParameters(self.parameters, self._failures)
        super().__init__(ssm=self.ssm, prefix="")  # type: ignore[arg-type]
        self.reports = SsmReportStore(ssm=self.ssm, prefix="")  # type: ignore[arg-type]
        self._store_without_failures = SsmRecordStore(ssm=self.parameters, prefix="")  # type: ignore[arg-type]
        self._parsed_record: ClusterRecord | None = None
        self._parsed_after_changes = 0

    @property
    def record(self) -> ClusterRecord | None:
        """The newest record that is not a stale write. Reading it never fails, and is not counted in ``calls``."""
        # Simulations read it in each second, and parsing it takes longer than the rest of that second.
        if self._parsed_after_changes != self.parameters.changes:
            self._parsed_record = self._store_without_failures.read().record
            self._parsed_after_changes = self.parameters.changes
        return self._parsed_record

    @property
    def claims(self) -> dict[int, ClusterRecord]:
        """The claimed records by generation."""
        prefix = "generations/"
        return {
            int(name.removeprefix(prefix)): parse_record(text)
            for name, text in self.parameters.items()
            if name.startswith(prefix) and not name.endswith(OUTCOME)
        }
