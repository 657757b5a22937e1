"""An AWS with parameters, secrets, and a signer that issues what it is asked for."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from etcd_aws_cluster.certificates.signer import checked_query
from tests.fakes.fake_host_aws import FakeAws, Scripted, parameter, ssm_error
from tests.support.agent_authority import Authority
from tests.support.agent_records import a_record, an_entry, two_others

RECORD = "/etcd-aws-cluster/etcd/record"
SIGNER = "etcd-signer-etcd"


@dataclass
class PkiAws(FakeAws):
    """Parameter Store, Secrets Manager and Lambda.

    Attributes:
        ca: The signer's CA.
        validity: `since_s` and `until_s` of the certificates that it issues.
        failures: What the signer answers before it issues anything, each once.
        csrs: What it was asked to sign.
    """

    ca: Authority = field(default_factory=Authority)
    parameters: dict[str, str] = field(default_factory=dict)
    secrets: dict[str, str] = field(default_factory=dict)
    validity: dict[str, float] = field(default_factory=dict)
    failures: list[Scripted] = field(default_factory=list)
    csrs: list[str] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.parameters.setdefault(RECORD, a_record(an_entry(), *two_others()))

    def answer(self, method: str, path: str, headers: dict[str, str], body: str) -> Scripted:
        if path == f"/2015-03-31/functions/{SIGNER}/invocations":
            self.requests.append((method, path, headers, body))
            return (self.failures and self.failures.pop(0)) or self._issue(json.loads(body))
        if "x-amz-target" not in headers:
            return super().answer(method, path, headers, body)
        self.requests.append((method, path, headers, body))
        return getattr(self, f"_{headers['x-amz-target'].rpartition('.')[2]}")(json.loads(body))  # type: ignore[no-any-return]

    def _issue(self, asked: dict[str, str]) -> Scripted:
        checked_query(asked["proof"], datetime.now(UTC))  # noqa: TID251 - what is signed has the real time
        self.csrs.append(asked["csr"])
        certificate = self.ca.answer(asked["csr"], (self.document["privateIp"], "127.0.0.1"), **self.validity)
        return Scripted(200, json.dumps({"certificate": certificate, "ca": self.ca.pem}).encode())

    def _GetParameter(self, request: dict[str, Any]) -> Scripted:  # noqa: N802 - AWS's name
        value = self.parameters.get(request["Name"])
        return ssm_error("ParameterNotFound") if value is None else parameter(value)

    def _GetSecretValue(self, request: dict[str, Any]) -> Scripted:  # noqa: N802 - AWS's name
        value = self.secrets.get(request["SecretId"])
        if value is None:
            return ssm_error("ResourceNotFoundException")
        return Scripted(200, json.dumps({"ARN": request["SecretId"], "SecretString": value}).encode())
