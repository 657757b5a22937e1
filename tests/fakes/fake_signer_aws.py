"""The AWS that the agent sees when it needs certificates: parameters, secrets, and a signer that signs any request."""

import json
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from etcd_aws_cluster.certificates.signer import checked_query
from tests.fakes.fake_host_aws import FakeAws, Scripted, json_response, parameter, ssm_error
from tests.support.agent_authority import Authority
from tests.support.agent_records import a_record, an_entry, two_others

RECORD = "/etcd-aws-cluster/etcd/record"
SIGNER = "etcd-signer-etcd"


@dataclass
class PkiAws(FakeAws):
    """``FakeAws`` with Parameter Store by name, Secrets Manager, and the signer's Lambda function.

    Attributes:
        ca: The signer's CA.
        validity: ``since_s`` and ``until_s`` of the certificates that the signer issues. See ``Authority.issue``.
        failures: The signer's next responses. For None, and when the list is empty, it issues a certificate.
        csrs: The certificate requests that the signer has signed.
    """

    ca: Authority = field(default_factory=Authority)
    parameters: dict[str, str] = field(default_factory=dict)
    secrets: dict[str, str] = field(default_factory=dict)
    validity: dict[str, float] = field(default_factory=dict)
    failures: list[Scripted | None] = field(default_factory=list)
    csrs: list[str] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.parameters.setdefault(RECORD, a_record(an_entry(), *two_others()))

    def answer(self, method: str, path: str, headers: dict[str, str], body: str) -> Scripted:
        is_for_signer = path == f"/2015-03-31/functions/{SIGNER}/invocations"
        if not is_for_signer and "x-amz-target" not in headers:
            return super().answer(method, path, headers, body)

        self.requests.append((method, path, headers, body))
        if is_for_signer:
            failure = self.failures.pop(0) if self.failures else None
            return failure or self._issue(json.loads(body))

        handlers = {"GetParameter": self._get_parameter, "GetSecretValue": self._get_secret_value}
        operation = headers["x-amz-target"].rpartition(".")[2]
        return handlers[operation](json.loads(body))

    def _issue(self, request: dict[str, str]) -> Scripted:
        checked_query(request["proof"], datetime.now(UTC))  # noqa: TID251 - the agent signs with the real time
        self.csrs.append(request["csr"])
        addresses = (self.document["privateIp"], "127.0.0.1")
        certificate = self.ca.sign_request(request["csr"], addresses, **self.validity)
        return json_response({"certificate": certificate, "ca": self.ca.pem})

    def _get_parameter(self, request: dict[str, Any]) -> Scripted:
        value = self.parameters.get(request["Name"])
        return ssm_error("ParameterNotFound") if value is None else parameter(value)

    def _get_secret_value(self, request: dict[str, Any]) -> Scripted:
        value = self.secrets.get(request["SecretId"])
        if value is None:
            return ssm_error("ResourceNotFoundException")
        return json_response({"ARN": request["SecretId"], "SecretString": value})
