"""Expired credentials get a remedy that works.

The command runs as a process with the real botocore, because it matches the wording of one of botocore's errors, and
because botocore finds its caches in the home when it is imported.
"""

import hashlib
import json
import re
import subprocess
import sys

import pytest
from botocore.utils import generate_login_cache_key

from lab.environment import NO_ACCOUNT
from tests.support.agent_authority import key_pem, new_key
from tests.support.scripted_server import http, serving_paths

PAST = "2020-01-01T00:00:00Z"
KEYS = {"AWS_ACCESS_KEY_ID": "exported", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_SESSION_TOKEN": "token"}
EXPIRED_KEYS = KEYS | {"AWS_CREDENTIAL_EXPIRATION": PAST}
STATUS_PATH = "/2015-03-31/functions/etcd-status-orders/invocations"
START_URL = "https://example.awsapps.com/start"
SSO_ROLE = "sso_account_id = 111122223333\nsso_role_name = Admin\n"
SSO_PORTAL = f"sso_start_url = {START_URL}\nsso_region = eu-west-1\n"


def aws_error(status, code, **fields):
    return http(status, json.dumps(fields).encode(), x_amzn_ErrorType=code)


class Laptop:
    """A home with AWS's settings. All calls to AWS go to ``server``."""

    def __init__(self, home, server):
        self._home = home
        self.server = server

    def write(self, name, text):
        path = self._home / ".aws" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def error_of(self, line, variables):
        """Run a command that must fail without a traceback, and return its error."""
        environment = NO_ACCOUNT | variables
        environment |= {"HOME": str(self._home), "AWS_CONFIG_FILE": str(self._home / ".aws/config")}
        environment |= {"AWS_ENDPOINT_URL": self.server.endpoint, "AWS_REGION": "eu-west-1"}
        command = [sys.executable, "-m", "etcd_aws", *line.split()]

        done = subprocess.run(command, cwd=self._home, env=environment, capture_output=True, text=True, check=False)

        assert done.returncode == 2, done.stderr
        assert "Traceback" not in done.stderr
        return done.stderr


@pytest.fixture
def laptop(tmp_path):
    with serving_paths({}) as server:
        yield Laptop(tmp_path, server)


def variables_to_unset(error):
    return set(re.search(r"^ *unset (.+)$", error, re.MULTILINE)[1].split())


def assert_advises_only_to_sign_in(error):
    assert re.search("Sign in with `aws login.*` or `aws sso login.*`", error)
    assert "unset" not in error
    assert "#grant-permissions" not in error


@pytest.mark.parametrize("line", ["status orders", "restore orders --yes", "certificate orders --out pki"])
def test_exported_keys_that_have_expired_must_be_unset(laptop, line):
    error = laptop.error_of(line, EXPIRED_KEYS)

    assert "the AWS credentials have expired" in error
    assert variables_to_unset(error) == EXPIRED_KEYS.keys()
    assert laptop.server.requests == []


def test_exported_keys_that_aws_refuses_must_be_unset(laptop):
    laptop.server.responses[STATUS_PATH] = aws_error(403, "ExpiredTokenException")

    assert variables_to_unset(laptop.error_of("status orders", KEYS)) >= KEYS.keys()


def test_a_sign_in_counts_only_once_the_exported_keys_are_unset(laptop):
    laptop.write("config", "[default]\naws_access_key_id = signed-in\naws_secret_access_key = secret\n")
    laptop.server.responses[STATUS_PATH] = aws_error(403, "AccessDeniedException")
    advised = variables_to_unset(laptop.error_of("status orders", EXPIRED_KEYS))

    laptop.error_of("status orders", {name: value for name, value in EXPIRED_KEYS.items() if name not in advised})

    assert "Credential=signed-in/" in laptop.server.authorizations[0]


def test_an_expired_sso_token_needs_a_sign_in_although_keys_are_exported(laptop):
    laptop.write("config", f"[profile work]\nsso_session = work\n{SSO_ROLE}[sso-session work]\n{SSO_PORTAL}")
    token = {"accessToken": "token", "expiresAt": PAST}
    laptop.write(f"sso/cache/{hashlib.sha1(b'work', usedforsecurity=False).hexdigest()}.json", json.dumps(token))

    error = laptop.error_of("status orders --profile work", KEYS)

    assert "Token has expired" in error
    assert "`aws sso login --region eu-west-1 --profile work`" in error
    assert_advises_only_to_sign_in(error)


def test_an_sso_session_that_aws_has_ended_needs_a_sign_in(laptop):
    laptop.write("config", f"[default]\n{SSO_ROLE}{SSO_PORTAL}")
    token = {"accessToken": "token", "expiresAt": "2100-01-01T00:00:00Z"}
    cache_key = hashlib.sha1(START_URL.encode(), usedforsecurity=False).hexdigest()
    laptop.write(f"sso/cache/{cache_key}.json", json.dumps(token))
    credentials_path = "/federation/credentials?role_name=Admin&account_id=111122223333"
    laptop.server.responses[credentials_path] = aws_error(401, "UnauthorizedException")

    error = laptop.error_of("status orders", {})

    assert "SSO session associated with this profile has expired" in error
    assert_advises_only_to_sign_in(error)


def test_an_expired_session_of_aws_login_needs_a_sign_in_and_no_permission(laptop):
    user = "arn:aws:iam::111122223333:user/you"
    laptop.write("config", f"[default]\nlogin_session = {user}\n")
    keys = {"accessKeyId": "key", "secretAccessKey": "secret", "sessionToken": "token", "accountId": "111122223333"}
    token = {
        "accessToken": keys | {"expiresAt": PAST},
        "refreshToken": "refresh",
        "clientId": "arn:aws:signin:::devtools/same-device",
        "dpopKey": key_pem(new_key()),
    }
    laptop.write(f"login/cache/{generate_login_cache_key(user)}.json", json.dumps(token))
    laptop.server.responses["/v1/token"] = aws_error(401, "AccessDeniedException", error="TOKEN_EXPIRED")

    error = laptop.error_of("status orders", {})

    assert "Your session has expired" in error
    assert_advises_only_to_sign_in(error)
