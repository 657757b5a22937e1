"""The response that the guard sends to CloudFormation, over real HTTP.

Also tests lambda_src/etcd_aws_cluster/aws/custom_resource.py.
"""

import json
import threading
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field, replace
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any, NoReturn

import pytest

from etcd_aws_cluster.core.errors import AwsError
from etcd_aws_cluster.deployment.guard.handler import check
from etcd_aws_cluster.deployment.guard.properties import Deployment
from tests.support.guarded_settings import PLAIN

OLD = Deployment(size=3, launch_template="lt-1:1", settings=PLAIN)
NEW = replace(OLD, launch_template="lt-1:2")


@dataclass
class CloudFormation:
    """Takes answers over HTTP, after some that it refuses."""

    url: str = ""
    answers: list[dict[str, Any]] = field(default_factory=list)
    content_types: list[str | None] = field(default_factory=list)
    failures: int = 0

    def request(self, kind: str) -> dict[str, Any]:
        """Return a request of the resource protocol."""
        properties = {"Size": "3", "LaunchTemplate": "lt-1:2", "Settings": asdict(PLAIN)}
        old = {"OldResourceProperties": {**properties, "LaunchTemplate": "lt-1:1"}} if kind == "Update" else {}
        names = {"StackId": "arn:stack", "RequestId": "1", "LogicalResourceId": "Guard"}
        return {"RequestType": kind, "ResponseURL": self.url, "ResourceProperties": properties, **names, **old}


@pytest.fixture
def formation() -> Iterator[CloudFormation]:
    taken = CloudFormation()

    class Handler(BaseHTTPRequestHandler):
        def do_PUT(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            if taken.failures:
                taken.failures -= 1
                self.send_error(503)
                return
            taken.answers.append(body)
            taken.content_types.append(self.headers["Content-Type"])
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_: object) -> None: ...

    server = HTTPServer(("127.0.0.1", 0), Handler)
    taken.url = f"http://127.0.0.1:{server.server_port}/answer?signed"
    thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
    thread.start()
    yield taken
    server.shutdown()
    thread.join()
    server.server_close()


def _never_asked(*_: object) -> NoReturn:
    raise AssertionError("this was not to be asked")


def test_the_response_to_an_update_has_the_first_problem(formation: CloudFormation) -> None:
    checked = []

    def found(asked: Deployment, deployed: Deployment) -> Iterator[str]:
        checked.append((asked, deployed))
        yield "first"
        yield "second"

    formation.failures = 1
    check(formation.request("Update"), found, _never_asked)
    assert checked == [(NEW, OLD)]
    assert formation.answers == [
        {
            "Status": "FAILED",
            "Reason": "first",
            "PhysicalResourceId": "Guard",
            "StackId": "arn:stack",
            "RequestId": "1",
            "LogicalResourceId": "Guard",
        }
    ]
    assert formation.content_types == [""]


@pytest.mark.parametrize(("kind", "refusal"), [("Create", ""), ("Create", "taken"), ("Delete", "")])
def test_creation_is_refused_for_its_own_reason_and_deletion_never(
    formation: CloudFormation, kind: str, refusal: str
) -> None:
    check(formation.request(kind), _never_asked, (lambda: refusal) if kind == "Create" else _never_asked)
    assert [(each["Status"], each["Reason"]) for each in formation.answers] == [
        ("FAILED" if refusal else "SUCCESS", refusal)
    ]


def test_a_new_cluster_gets_no_release_that_can_corrupt_its_data(formation: CloudFormation) -> None:
    request = formation.request("Create")
    for version in ("3.5.22", "3.6.4", "3.5.23", "3.7.0"):
        request["ResourceProperties"]["Settings"]["etcd_version"] = version
        check(request, _never_asked, lambda: "")
    assert [answer["Status"] for answer in formation.answers] == ["FAILED", "FAILED", "SUCCESS", "SUCCESS"]
    assert "Set etcd:etcd_version to at least 3.5.23, or let etcd-aws pin" in formation.answers[0]["Reason"]


def test_an_update_that_cannot_be_checked_is_refused(formation: CloudFormation) -> None:
    def fails(*_: Deployment) -> Iterator[str]:
        raise AwsError("DescribeAutoScalingGroups for etcd failed: AccessDenied")

    check(formation.request("Update"), fails, _never_asked)
    (answer,) = formation.answers
    assert answer["Status"] == "FAILED"
    assert "nothing is changed. AwsError: DescribeAutoScalingGroups for etcd failed" in answer["Reason"]
