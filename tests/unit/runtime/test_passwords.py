"""Which versions of their secret the functions read, and with which passwords they log in."""

import json
from contextlib import contextmanager

import pytest

from etcd_aws_cluster.aws.secrets import SecretVersions
from etcd_aws_cluster.core.errors import WRONG_USER, EtcdError, InvalidSecretError
from etcd_aws_cluster.etcd.login import Login, User
from etcd_aws_cluster.runtime.passwords import read_functions_user, read_password
from tests.fakes.fake_membership import refusal
from tests.support.aws_stubs import SESSION, scripted

MANAGER = SESSION.client("secretsmanager")
SECRETS = SecretVersions(lambda: MANAGER)
NAME = "etcd-aws-cluster/orders/users/etcd-aws"
STEPS = "docs/users.md#undo-an-edit-of-the-functions-secret"
CURRENT = {"SecretId": NAME}
PREVIOUS = {"SecretId": NAME, "VersionStage": "AWSPREVIOUS"}


def version(password, **fields):
    return {"SecretString": json.dumps({"password": password, **fields})}


OLD = version("hunter1")
NEW = version("hunter2")
PLAIN_TEXT = {"SecretString": "hunter2"}
REJECTED_NEW = [(CURRENT, NEW), (CURRENT, NEW)]
"""After a rejection, the login checks whether the secret has changed."""
BAD_EDITS = [
    (PLAIN_TEXT, "is not a JSON object"),
    ({"SecretString": '"hunter2"'}, "is not a JSON object"),
    ({"SecretBinary": b"hunter2"}, "is not a JSON object"),
    ({"SecretString": '{"Password": "hunter2"}'}, "missing, empty or not a string"),
    (version(""), "missing, empty or not a string"),
    (version(2), "missing, empty or not a string"),
    (version("hunter2" + "ä" * 33), "more than 72 bytes"),
    (version("hunter2\ud800"), "not valid Unicode"),
]


@contextmanager
def expecting(*reads):
    """Expect exactly these requests, each with its response or its error code."""
    with scripted(MANAGER) as script:
        for request, response in reads:
            if isinstance(response, str):
                script.add_client_error("get_secret_value", response, "why", expected_params=request)
            else:
                script.add_response("get_secret_value", response, request)
        yield


def functions_login(*other_sources):
    return Login(*other_sources, lambda: read_functions_user(SECRETS, NAME))


def log_in(login, *etcd_passwords):
    """Return the passwords that were tried. etcd has these passwords, one in each attempt, and keeps the last one."""
    attempts = []

    def authenticate(user):
        attempts.append(user.password)
        if (user.name, user.password) != ("etcd-aws", etcd_passwords[: len(attempts)][-1]):
            raise refusal(WRONG_USER[1])
        return "token"

    login.renew("member", authenticate)
    return attempts


@pytest.mark.parametrize("fields", [{}, {"username": "etcd-aws"}, {"username": "somebody"}])
def test_a_working_password_needs_neither_a_username_nor_the_previous_version(fields):
    with expecting((CURRENT, version("hunter2", **fields))):
        assert log_in(functions_login(), "hunter2") == ["hunter2"]


def test_a_byte_order_mark_is_ignored_before_the_json_but_kept_in_the_password():
    with expecting((CURRENT, {"SecretString": '\ufeff{"password": "\ufeffhunter2"}'})):
        assert read_password(SECRETS, NAME, "shop") == "\ufeffhunter2"


def test_a_password_may_have_72_bytes():
    with expecting((CURRENT, version("ä" * 36))):
        assert read_password(SECRETS, NAME, "shop") == "ä" * 36


def test_the_previous_password_is_used_and_cached_until_etcd_has_the_current_one():
    login = functions_login()
    with expecting(*REJECTED_NEW, (PREVIOUS, OLD)):
        assert log_in(login, "hunter1") == ["hunter2", "hunter1"]
        login.close()
        assert log_in(login, "hunter1") == ["hunter1"]

    with expecting((CURRENT, NEW)):
        assert log_in(login, "hunter2") == ["hunter1", "hunter2"]


def test_a_login_succeeds_if_the_controller_applies_the_password_between_its_attempts():
    with expecting(*REJECTED_NEW, (PREVIOUS, OLD)):
        assert log_in(functions_login(), "hunter1", "hunter2") == ["hunter2", "hunter1", "hunter2"]


def test_the_operators_user_is_tried_first():
    login = functions_login(lambda: User("etcd-aws", "of a snapshot"))
    with expecting(*REJECTED_NEW, (PREVIOUS, OLD)):
        assert log_in(login, "of a snapshot") == ["of a snapshot"]
        assert log_in(login, "hunter1") == ["of a snapshot", "hunter2", "hunter1"]


def test_the_previous_version_is_not_requested_while_secrets_manager_fails():
    with expecting((CURRENT, "InternalServiceError")), pytest.raises(EtcdError, match="InternalServiceError"):
        log_in(functions_login(), "hunter1")


@pytest.mark.parametrize("previous", [OLD, PLAIN_TEXT, "ResourceNotFoundException", "AccessDeniedException"], ids=str)
def test_if_no_password_works_the_error_is_a_rejection_and_names_the_steps(previous):
    """The controller repairs the login as root only after a rejection."""
    with expecting(*REJECTED_NEW, (PREVIOUS, previous)), pytest.raises(EtcdError, match=STEPS) as error:
        log_in(functions_login(), "hunter0")

    assert error.value.is_wrong_user
    assert ("cannot be read" in str(error.value)) == (previous == "AccessDeniedException")
    assert "hunter" not in str(error.value)


@pytest.mark.parametrize(("edit", "problem"), BAD_EDITS)
def test_after_a_bad_edit_the_previous_password_is_used_only_to_log_in(edit, problem):
    with expecting((CURRENT, edit), (PREVIOUS, OLD)):
        assert log_in(functions_login(), "hunter1") == ["hunter1"]

    with expecting((CURRENT, edit)), pytest.raises(InvalidSecretError, match=f"{NAME} .*{problem}.*{STEPS}") as error:
        read_password(SECRETS, NAME, "etcd-aws")
    assert "hunter" not in str(error.value)


@pytest.mark.parametrize("previous", [PLAIN_TEXT, "AccessDeniedException"], ids=str)
def test_a_bad_edit_without_a_previous_password_names_the_problem_and_the_steps(previous):
    with (
        expecting((CURRENT, version("")), (PREVIOUS, previous)),
        pytest.raises(EtcdError, match=f"{NAME} .*empty.*{STEPS}"),
    ):
        log_in(functions_login(), "hunter1")


def test_a_clients_secret_can_simply_be_corrected():
    with expecting((CURRENT, PLAIN_TEXT)), pytest.raises(InvalidSecretError, match=r"Correct the secret$"):
        read_password(SECRETS, NAME, "shop")
