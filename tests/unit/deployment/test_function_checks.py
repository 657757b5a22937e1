"""How a deployment invokes the cluster's functions, and which of their problems it retries.

Also tests lambda_src/etcd_aws_cluster/api/findings.py.
"""

import io
import json

import pytest

from etcd_aws_cluster.api.findings import Finding, Severity
from etcd_aws_cluster.deployment.function_checks import invoke_function, retry_check
from tests.support.aws_stubs import SESSION, scripted
from tests.unit.deployment.findings import DENIED, NO_ROUTE, problems


def test_new_permissions_and_routes_get_three_minutes(slept: list[float]) -> None:
    answers = iter([problems(DENIED), problems(DENIED, NO_ROUTE), []])
    assert retry_check(lambda: next(answers)) == []
    assert len(slept) == 2
    slept.clear()
    findings = retry_check(lambda: problems(DENIED, NO_ROUTE, NO_ROUTE))
    *messages, permissions, routes = (finding.message for finding in findings)
    assert sum(slept) == 180
    assert messages == [f"{DENIED}.", f"{NO_ROUTE}.", f"{NO_ROUTE}."]
    assert permissions.startswith("Allow the call in your organization's service control policies")
    assert routes.startswith("The subnets may have no route to that destination")


@pytest.mark.parametrize(
    "error",
    [
        "ThrottlingException",
        "TooManyRequestsException",
        "ServiceUnavailable",
        "S3 cannot be reached",
        "not visible yet",
    ],
)
def test_a_short_disruption_fails_no_deployment(slept: list[float], error: str) -> None:
    answers = iter([problems(error), []])
    assert retry_check(lambda: next(answers)) == []
    assert len(slept) == 1


def test_a_permanent_problem_fails_at_once(slept: list[float]) -> None:
    missing = "GetSecretValue for arn failed: ResourceNotFoundException: Secrets Manager can't find it"
    assert retry_check(lambda: problems(*[DENIED] * 9, missing))[0].message == f"{missing}."
    assert not slept


def test_a_controller_that_fails_or_cannot_be_invoked_is_the_problem() -> None:
    functions = SESSION.client("lambda")
    with scripted(functions) as script:
        for payload, more in (
            (["a problem", "Warning: a doubt"], {}),
            ({"errorMessage": "Task timed out"}, {"FunctionError": "Unhandled"}),
        ):
            answer = {"Payload": io.BytesIO(json.dumps(payload).encode()), **more}
            script.add_response("invoke", answer, {"FunctionName": "controller", "Payload": b'{"rehearse": true}'})
        script.add_client_error("invoke", "AccessDeniedException", "no")
        assert invoke_function(functions, "controller") == [Finding("a problem"), Finding("a doubt", Severity.WARNING)]
        assert invoke_function(functions, "controller") == problems("controller failed: Task timed out")
        assert "AccessDeniedException" in invoke_function(functions, "controller")[0].message
