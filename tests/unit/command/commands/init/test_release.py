"""Which etcd release ``etcd-aws init`` writes, and how it reads the release page and the previous settings.

tests/infra/test_init_with_existing_stack.py has the cases with a stack.

Also tests etcd_aws/release_page.py and etcd_aws/commands/init/previous_settings.py.
"""

import errno
import json
import os
import subprocess
import sys
import urllib.request
from pathlib import Path
from unittest.mock import Mock

import pytest

from etcd_aws.__main__ import main
from etcd_aws.commands.init import release
from etcd_aws.release_page import SERVER_VARIABLE, ReleasePage
from etcd_aws.settings_file import read_file
from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED, TESTED
from etcd_aws_cdk.settings.recommended import NEW_CLUSTER
from etcd_aws_cluster.core.facts.releases import ENFORCES_PERMISSIONS_SINCE, LIMITS_READS_SINCE, minor_of
from lab.paths import ROOT
from lab.setup import python_path
from tests.support.release_server import (
    NOT_FOUND,
    RATE_LIMITED,
    RELEASES_PATH,
    TRICKLE,
    Response,
    checksums_path,
    made_up_checksums,
    release_server,
)
from tests.unit.command.commands.init.user_side import answers, make_clone, written

LISTED = TESTED[RECOMMENDED]
NEWER = f"{RECOMMENDED}.100"
UNPINNED = {"cluster_name": "orders", **NEW_CLUSTER}
PIN = {"etcd_version": f"{RECOMMENDED}.90", "etcd_sha256": made_up_checksums(f"{RECOMMENDED}.90")}


@pytest.fixture
def github(monkeypatch):
    monkeypatch.setattr(release, "DEADLINE_S", 600)  # so that no test depends on the machine's speed
    with release_server() as server:
        server.publish(LISTED)
        monkeypatch.setenv(SERVER_VARIABLE, server.url)
        yield server


@pytest.fixture
def init(capsys):
    def run(*options, exit_code=0):
        assert main(["init", "orders", "--yes", *options]) == exit_code
        captured = capsys.readouterr()
        return captured.out + captured.err

    return run


def test_init_pins_the_newest_final_patch_release_that_is_a_week_old(github, init):
    github.publish(NEWER, age_days=7.01)
    github.publish(f"{RECOMMENDED}.99", age_days=7.005)
    github.publish(f"{RECOMMENDED}.101", age_days=6.9)
    github.publish(f"{RECOMMENDED}.102", prerelease=True)
    github.publish(f"{RECOMMENDED}.103", draft=True)
    github.publish(f"{RECOMMENDED}.104", published_at=None)
    github.publish(f"{RECOMMENDED}.105-rc.0")
    github.publish("3.99.0")

    said = init()

    assert written() == UNPINNED | {"etcd_version": NEWER, "etcd_sha256": made_up_checksums(NEWER)}
    assert list(written())[:3] == ["cluster_name", "etcd_version", "etcd_sha256"]
    assert read_file(Path("etcd.json"), "orders").settings.etcd_version == NEWER
    assert f"not built in, so they are from {github.url}{checksums_path(NEWER)}\n" in said
    assert "Warning" not in said


def test_the_minor_version_stays_if_the_list_is_current(github, init):
    github.publish(NEWER, age_days=1)

    assert "has no newer one that is at least a week old" in init()
    assert written() == UNPINNED


@pytest.mark.parametrize(
    ("path", "response", "reason"),
    [
        (RELEASES_PATH, RATE_LIMITED, "HTTP 403, because your IP address has reached the rate limit"),
        (RELEASES_PATH, Response(429, b"{}", (("retry-after", "60"),)), "has reached the rate limit"),
        (RELEASES_PATH, Response(503, b""), "HTTP 503"),
        (RELEASES_PATH, Response(200, b"<html>Sign in to the hotel's network"), "did not return a list of releases"),
        (RELEASES_PATH, Response(200, b"\xff\xfe\x00"), "did not return a list of releases"),
        (RELEASES_PATH, Response(200, b'{"message": "moved"}'), "did not return a list of releases"),
        (RELEASES_PATH, Response(200, b'[{"tag_name": 3}]'), "did not return a list of releases"),
        (RELEASES_PATH, Response(200, b"[" * 200_000), "did not return a list of releases"),
        (RELEASES_PATH, Response(200, b"[]"), "returned no releases"),
        (RELEASES_PATH, Response(302, b"", (("Location", RELEASES_PATH),)), "HTTP 302"),
        (checksums_path(NEWER), NOT_FOUND, "SHA256SUMS returned HTTP 404"),
        (checksums_path(NEWER), Response(200, b"\xff<html>"), "SHA256SUMS has no checksum for"),
    ],
    ids=lambda value: value if isinstance(value, str) else value.status,
)
def test_a_failed_lookup_gives_the_listed_release_and_its_reason(github, init, path, response, reason):
    github.publish(NEWER)
    github.overrides[path] = response

    assert reason in init()
    assert written() == UNPINNED


@pytest.mark.parametrize("published_at", ["yesterday", "2020-01-01", 2020])
def test_a_release_with_an_invalid_time_is_not_pinned(github, init, published_at):
    github.publish(NEWER, published_at=published_at)

    assert "did not return a list of releases" in init()
    assert written() == UNPINNED


@pytest.mark.parametrize("path", [RELEASES_PATH, checksums_path(NEWER)])
def test_the_program_ends_although_a_response_never_does(github, path):
    github.publish(NEWER)
    github.overrides[path] = TRICKLE
    program = (
        "from etcd_aws.__main__ import main; from etcd_aws.commands.init import release; "
        "assert release.DEADLINE_S == 5; release.DEADLINE_S = 0.5; raise SystemExit(main(['init', 'orders', '-y']))"
    )

    said = subprocess.check_output(
        [sys.executable, "-c", program], env=os.environ | {"PYTHONPATH": python_path(ROOT)}, text=True
    )

    assert "The lookup of a newer one failed" in said
    assert written() == UNPINNED


def test_a_known_defect_is_reported_with_its_remedy_before_the_deployment(init, monkeypatch):
    monkeypatch.setitem(LIMITS_READS_SINCE, minor_of(RECOMMENDED), 100)
    make_clone()

    before_next_step = init().partition("Next:")[0]

    assert "The lookup of a newer one failed: http://127.0.0.1:0/" in before_next_step
    assert f"Warning: etcd {LISTED} lets a malicious user" in before_next_step
    assert f"fixed in {NEWER}." in before_next_step
    assert "To repeat the lookup: etcd-aws pin orders\n" in before_next_step
    assert "needs a fixed release: etcd-aws pin orders\n" in before_next_step


def test_the_lookup_uses_the_users_proxy_and_sends_no_token(github, init, monkeypatch):
    monkeypatch.setenv("GITHUB_TOKEN", "secret")
    monkeypatch.setenv("no_proxy", "")
    monkeypatch.setattr(urllib.request, "proxy_bypass", urllib.request.proxy_bypass_environment)  # the lab replaces it
    with release_server() as proxy:
        proxy.publish(NEWER)
        monkeypatch.setenv("http_proxy", proxy.url)
        init()

    assert written()["etcd_version"] == NEWER
    assert github.requests == []
    assert proxy.requests[0][0].startswith(f"{github.url}{RELEASES_PATH}")
    assert all("User-Agent" in headers and "Authorization" not in headers for _, headers in proxy.requests)


def test_the_password_of_a_mistyped_proxy_is_not_printed(init, monkeypatch):
    monkeypatch.setenv("http_proxy", "http:/me:secret@127.0.0.1:0")
    monkeypatch.setenv("no_proxy", "")
    monkeypatch.setattr(urllib.request, "proxy_bypass", urllib.request.proxy_bypass_environment)  # the lab replaces it

    assert "'http:/me:***@127.0.0.1:0'" in init()


@pytest.mark.parametrize(
    ("typed", "urls"),
    [
        ("", ("https://api.github.com", "https://github.com")),
        (" https://mirror.example/github/ ", ("https://mirror.example/github",) * 2),
    ],
)
def test_the_variable_replaces_both_of_githubs_servers(monkeypatch, typed, urls):
    monkeypatch.setenv(SERVER_VARIABLE, typed)
    page = ReleasePage.from_environment(timeout_s=1)  # this sends no request
    assert (page.api_url, page.download_url) == urls


def test_a_server_without_a_scheme_is_reported(github, init, monkeypatch):
    monkeypatch.setenv(SERVER_VARIABLE, github.url.removeprefix("http://"))
    assert f"{SERVER_VARIABLE}: got '127.0.0.1:{github.server_port}', expected a URL" in init()


@pytest.mark.parametrize(
    "pin",
    [
        PIN,
        PIN | {"etcd_sha256": "a" * 64},
        PIN | {"etcd_sha256": "a" * 64, "etcd_url": "s3://ours/etcd.tar.gz"},
        {"etcd_version": LISTED},
    ],
    ids=["by name", "single", "own build", "listed"],
)
@pytest.mark.parametrize("response", [None, RATE_LIMITED], ids=["newer release", "failing lookup"])
def test_replaced_settings_keep_their_pin(github, init, pin, response):
    github.publish(NEWER)
    if response:
        github.overrides[RELEASES_PATH] = response
    Path("etcd.json").write_text(json.dumps({"cluster_name": "orders", "size": 5, **pin}))

    assert f"etcd {pin['etcd_version']} stays" in init("--force")
    assert written() == UNPINNED | pin
    assert github.requests == []


def test_settings_that_are_replaced_at_the_prompt_keep_their_pin(monkeypatch):
    Path("etcd.json").write_text(json.dumps({"cluster_name": "orders", **PIN}))
    answers(monkeypatch, "y")

    assert main(["init", "orders", "--test", "--alarm-email=", "--vpc-id=", "--admin-role=", "--no-new-account"]) == 0
    assert written() == UNPINNED | PIN


@pytest.mark.parametrize(
    "content",
    [
        f"// ours\n{json.dumps(PIN)[:-1]},}}",
        json.dumps({"size": 4, "no_such_setting": 1, **PIN}),
        json.dumps({f"etcd:{name}": value for name, value in PIN.items()}),
        json.dumps({"clusters": [{"cluster_name": "users"}, {"cluster_name": "orders", **PIN}]}),
        json.dumps({"clusters": [{"cluster_name": "orders"}], **PIN}),
    ],
    ids=["comment", "other mistakes", "prefix", "entry", "shared"],
)
def test_a_pin_is_kept_from_each_form_of_the_file(init, content):
    Path("etcd.json").write_text(content)
    init("--force")
    assert written() == UNPINNED | PIN


@pytest.mark.parametrize(("name", "is_kept"), [("orders", True), ("users", False), (None, False)])
def test_cdk_json_keeps_only_this_clusters_pin(init, name, is_kept):
    config = make_clone()
    config["context"] |= {f"etcd:{key}": value for key, value in {"cluster_name": name, **PIN}.items()}
    Path("cdk.json").write_text(json.dumps(config))

    init("--force")

    context = json.loads(Path("cdk.json").read_text())["context"]
    assert context["etcd:etcd_version"] == (PIN["etcd_version"] if is_kept else RECOMMENDED)
    assert ("etcd:etcd_sha256" in context) is is_kept


@pytest.mark.parametrize("content", ["{ not JSON", json.dumps({"cluster_name": "users", **PIN})])
def test_a_file_without_this_clusters_settings_does_not_prevent_the_lookup(github, init, content):
    github.publish(NEWER)
    Path("etcd.json").write_text(content)

    init("--force")

    assert written()["etcd_version"] == NEWER


@pytest.mark.parametrize("previous", [{"etcd_version": RECOMMENDED}, {"etcd_version": TESTED["3.6"]}])
def test_without_credentials_a_cluster_that_had_settings_may_be_deployed(github, init, previous):
    github.publish(NEWER)
    Path("etcd.json").write_text(json.dumps(previous))

    assert "because the cluster may exist" in init("--force")
    assert written() == UNPINNED
    assert github.requests == []


def test_a_single_checksum_for_another_instance_type_is_pointed_out(init):
    Path("etcd.json").write_text(json.dumps(PIN | {"etcd_sha256": "a" * 64, "instance_type": "m7a.medium"}))

    assert "Its checksum is for the processor of m7a.medium" in init("--force")
    assert "Its checksum is for" not in init("--force")


@pytest.mark.parametrize(
    ("pin", "problem"),
    [
        ({"etcd_version": f"{RECOMMENDED}.0", "etcd_sha256": "a" * 64}, "because etcd:auth is true"),
        ({"etcd_version": NEWER}, f"expected the checksums of etcd {NEWER}"),
        ({"etcd_version": NEWER, "etcd_sha256": "a" * 63}, "64 hexadecimal digits"),
        (
            {"etcd_version": LISTED, "etcd_sha256": dict.fromkeys(made_up_checksums(LISTED), "a" * 64)},
            "as in the built-in checksums",
        ),
    ],
    ids=["no authentication", "checksums from -c", "typo", "contradicts the list"],
)
def test_a_pin_that_synthesis_refuses_is_kept_with_a_warning(init, monkeypatch, pin, problem):
    monkeypatch.setitem(ENFORCES_PERMISSIONS_SINCE, minor_of(RECOMMENDED), 1)
    Path("etcd.json").write_text(json.dumps(pin))

    said = init("--force")

    assert written() == UNPINNED | pin
    assert problem in said.partition("Warning: correct this pin before you deploy")[2]


@pytest.mark.parametrize("typed", [f" v{LISTED} ", f"V{LISTED}", f"'{LISTED}'"])
def test_a_pin_is_kept_however_its_release_was_typed(init, typed):
    Path("etcd.json").write_text(json.dumps({"etcd_version": typed}))
    init("--force")
    assert written() == UNPINNED | {"etcd_version": LISTED}


def test_a_list_without_the_recommended_minor_version_is_a_failed_lookup(github, init):
    for patch in range(30):
        github.publish(f"3.99.{patch}")

    assert f"lists no recent release of etcd {RECOMMENDED}" in init()


def test_repeated_comment_keys_do_not_hide_a_pin(init):
    make_clone()
    context = {f"etcd:{name}": value for name, value in (UNPINNED | PIN).items()}
    Path("cdk.json").write_text(json.dumps({"context": context}).replace("{", '{"//": "a", "//": "b", ', 2))

    assert f"etcd {PIN['etcd_version']} stays" in init("--force")


def test_replacing_an_invalid_file_warns_that_its_pin_is_lost(init):
    Path("etcd.json").write_text(json.dumps(PIN).removesuffix("}"))

    assert "any release that it pinned was not kept" in init("--force")
    assert "was not kept" not in init("--force")


def test_a_full_disk_leaves_the_previous_settings_whole(init, monkeypatch):
    Path("etcd.json").write_text(json.dumps(PIN))
    monkeypatch.setattr("os.fsync", Mock(side_effect=OSError(errno.ENOSPC, "No space left on device")))

    assert "No space left on device" in init("--force", exit_code=2)
    assert written() == PIN


def test_a_file_that_is_mounted_into_a_container_is_written_in_place(init, monkeypatch):
    Path("etcd.json").write_text("{}")
    monkeypatch.setattr(Path, "replace", Mock(side_effect=OSError(errno.EBUSY, "Device or resource busy")))

    init("--force")

    assert written() == UNPINNED
