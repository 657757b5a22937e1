"""Plants secrets in real etcd, and passes its log through the filters of both log streams and of the console.

tests/images/test_secrets.py adds what real journald does to long and unprintable lines.
"""

import base64
import re
from contextlib import closing

import pytest
import requests

from etcd_aws_cdk.settings.etcd_flags import known_flags
from etcd_aws_cdk.settings.known_releases import release
from tests.contract.infra.user_data.console import CONSOLE_LINES, console
from tests.support.log_filters import sent_from_file, sent_from_journal
from tests.support.real_etcd import V3, WAIT_S, RealEtcd, eventually, find_binary

pytestmark = pytest.mark.real_etcd

VALUE = "planted-value"
PASSWORD = "planted-password"
BCRYPT_PREFIXES = ("$2a$", "JDJhJ")
"""The beginning of each password's hash, as text and in base64."""
BOOT_LOG_PREFIX = "2026-10-01T12:34:56+0000 ip-10-0-0-1.ec2.internal etcd[812]: "


def flags_of(version):
    return known_flags(release(version))


def log_formats(version):
    if version == "3.4":
        return ["--logger=capnslog", "--logger=zap"]
    if "log-format" in flags_of(version):
        return ["--log-format=json", "--log-format=console"]
    return ["--logger=zap"]


FORMATS = [(version, log_format) for version in V3 for log_format in log_formats(version)]


def encode(text):
    return base64.b64encode(text.encode()).decode()


class SlowMember:
    """A member that logs each request as slow, and whose tokens expire after a second."""

    def __init__(self, version, directory, flags):
        flags = [*flags, "--auth-token-ttl=1", "--bcrypt-cost=4"]
        if "warning-apply-duration" in flags_of(version):
            flags += ["--warning-apply-duration=1ns", "--warning-unary-request-duration=1ns"]
        else:
            flags += ["--experimental-warning-apply-duration=1ns"]

        self._log = directory / "a.log"
        self._session = requests.Session()
        self._session.trust_env = False
        self._etcd = RealEtcd(find_binary(version), directory, flags)
        self._etcd.form(["a"])
        self.wait_for("serving (client traffic|insecure client)")

    def close(self):
        self._session.close()
        self._etcd.close()

    def lines(self):
        return self._log.read_text().splitlines()

    def wait_for(self, pattern):
        eventually(lambda: re.search(pattern, self._log.read_text()))

    def send(self, method, path, **options):
        return self._session.request(method, self._etcd.endpoint("a") + path, timeout=WAIT_S, **options)

    def call(self, path, **body):
        response = self.send("POST", f"/v3/{path}", json=body)
        assert response.ok, response.text
        return response.json()

    def fail(self, path, headers=None, **body):
        assert not self.send("POST", f"/v3/{path}", json=body, headers=headers).ok


def plant_values(member):
    key = encode("key")
    put = {"key": key, "value": encode(VALUE)}
    member.call("kv/put", **put)
    member.call("kv/range", key=key)
    member.call("kv/txn", compare=[{"target": "VALUE", **put}], success=[{"request_put": put}])
    member.fail("kv/put", lease=404, **put)
    member.call("kv/deleterange", key=key, prev_kv=True)


def plant_login(member):
    """Set and use a password. Return the login's token."""
    member.call("auth/user/add", name="root", password=PASSWORD)
    member.fail("auth/user/add", name="root", password=PASSWORD)
    member.call("auth/user/changepw", name="root", password=PASSWORD)
    member.call("auth/role/add", name="root")
    member.call("auth/user/grant", user="root", role="root")
    member.call("auth/enable")
    member.fail("auth/authenticate", name="nobody", password=PASSWORD)
    return member.call("auth/authenticate", name="root", password=PASSWORD)["token"]


def on_console(lines, directory):
    """Return the lines that the console can show. etcd could fail after any of them."""
    log = directory / "end.log"
    shown = []
    for start in range(0, len(lines), CONSOLE_LINES):
        log.write_text("\n".join(lines[start : start + CONSOLE_LINES]))
        shown += console(log, directory)
    return shown


def in_boot_stream(lines):
    events = sent_from_file(BOOT_LOG_PREFIX + line for line in lines)
    return [event.removeprefix(BOOT_LOG_PREFIX) for event in events]


def in_journal_stream(lines):
    return [entry["MESSAGE"] for entry in sent_from_journal({"MESSAGE": line} for line in lines)]


def holding(secrets, lines):
    return [line for line in lines if any(secret in line for secret in secrets)]


def assert_withheld(lines, directory):
    assert lines, "etcd has logged no secret"
    assert in_boot_stream(lines) == []
    assert in_journal_stream(lines) == []
    assert on_console(lines, directory) == []


def assert_delivered(lines, directory):
    assert lines
    assert in_boot_stream(lines) == lines
    assert in_journal_stream(lines) == lines
    assert on_console(lines, directory) == lines


@pytest.mark.parametrize("level", ["info", "debug"])
@pytest.mark.parametrize(("version", "log_format"), FORMATS)
def test_secrets_are_withheld_and_other_warnings_are_delivered(version, log_format, level, tmp_path):
    with closing(SlowMember(version, tmp_path, [log_format, f"--log-level={level}"])) as member:
        plant_values(member)
        token, _, _raft_index = plant_login(member).partition(".")
        member.fail("kv/range", {"Authorization": f"{token}.1"}, key=encode("key"))
        logs_expired_tokens = level == "debug" and log_format != "--logger=capnslog"
        if logs_expired_tokens:
            member.wait_for("deleted a simple token")

    secret_lines = holding([token, VALUE, encode(VALUE), PASSWORD, *BCRYPT_PREFIXES], member.lines())
    other_lines = [line for line in member.lines() if line not in secret_lines]

    assert_withheld(secret_lines, tmp_path)
    assert_delivered(holding(["took too long"], other_lines), tmp_path)
    if level == "info":
        assert in_boot_stream(other_lines) == in_journal_stream(other_lines) == other_lines


@pytest.mark.parametrize("log_format", log_formats("3.4"))
def test_a_jwt_is_withheld(log_format, tmp_path):
    """The tested releases of later versions log only its fingerprint."""
    key = tmp_path / "jwt.key"
    key.write_text("a key")
    flags = [log_format, "--log-level=debug", f"--auth-token=jwt,sign-method=HS256,priv-key={key}"]
    with closing(SlowMember("3.4", tmp_path, flags)) as member:
        token = plant_login(member)
        member.fail("kv/range", {"Authorization": f"{token}x"}, key=encode("key"))

    assert_withheld(holding([token], member.lines()), tmp_path)


@pytest.mark.parametrize(("version", "log_format"), [case for case in FORMATS if "enable-v2" in flags_of(case[0])])
def test_values_and_passwords_of_the_v2_api_are_withheld(version, log_format, tmp_path):
    with closing(SlowMember(version, tmp_path, [log_format, "--log-level=debug", "--enable-v2"])) as member:
        member.wait_for("enabled capabilities")
        assert member.send("PUT", "/v2/keys/key", data={"value": VALUE}).ok
        assert member.send("DELETE", "/v2/keys/key", params={"prevValue": VALUE}).ok
        assert member.send("PUT", "/v2/auth/users/root", json={"user": "root", "password": PASSWORD}).ok

    assert_withheld(holding([VALUE, PASSWORD, *BCRYPT_PREFIXES], member.lines()), tmp_path)


@pytest.mark.parametrize(("version", "log_format"), FORMATS)
def test_a_fatal_error_is_delivered(version, log_format, tmp_path):
    (tmp_path / "a.data").write_text("a file in place of the data directory")
    with closing(RealEtcd(find_binary(version), tmp_path, [log_format])) as etcd:
        etcd.form(["a"])
        eventually(lambda: not etcd.is_running("a"))

    lines = (tmp_path / "a.log").read_text().splitlines()
    assert_delivered(holding(["not a directory", "error listing data dir"], lines), tmp_path)


def test_an_expired_token_of_an_early_3_4_is_withheld(tmp_path):
    """The tested release omits this line (https://github.com/etcd-io/etcd/blob/v3.4.0/auth/simple_token.go)."""
    assert_withheld(["deleting token abcdefghijklmnop.7 for user root"], tmp_path)


def test_a_session_token_is_withheld_from_cloudwatch_and_masked_on_the_console(tmp_path):
    """AWS can quote the signed headers (https://github.com/aws/aws-sdk-cpp/issues/17). The agent joins the lines."""
    lines = ["InvalidSignatureException: 'POST / x-amz-security-token:c2Vj+/cmV0== host;x-amz-date'"]

    assert in_boot_stream(lines) == in_journal_stream(lines) == []
    assert on_console(lines, tmp_path) == ["InvalidSignatureException: 'POST / [token] host;x-amz-date'"]
