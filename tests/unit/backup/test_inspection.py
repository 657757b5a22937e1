"""Which snapshots the inspection refuses. tests/contract/backup/test_inspection.py has snapshots of real etcd."""

import json
import re
from unittest.mock import Mock

import pytest
from botocore.exceptions import ReadTimeoutError

from etcd_aws_cluster.backup.inspection import Inspector
from etcd_aws_cluster.backup.trial_restore import CannotRunError
from etcd_aws_cluster.snapshot.mvcc import Database, Size
from tests.support.lambda_harness import snapshot_file, with_damaged_page

pytestmark = pytest.mark.filterwarnings("ignore:No application metrics to publish")

VALID_SECRET = {"SecretString": '{"password": "valid"}'}
INVALID_SECRET = {"SecretString": "plain text"}
NO_MEMORY = "etcd:function_memory_mib"
NO_ETCD = "no URL from which to download"
"""These tests have no etcd, so an admitted trial restore ends with this error."""


def test_a_corrupt_snapshot_is_refused(backup):
    snapshot = backup.add_snapshot("daily.db", with_damaged_page(snapshot_file(["a"])))
    assert "its database is damaged" in backup.invoke({"check": snapshot})["problem"]


def with_3000_writes(backup, *, key_count):
    """Store a snapshot, and limit the memory so that its entries fit only if most of them are overwrites."""
    backup.context.memory_limit_in_mb = "334"  # without the margin, this leaves 0.6 MiB for the entries
    writes = [f"key{number % key_count}" for number in range(3000)]
    return backup.add_snapshot("daily.db", snapshot_file(writes))


@pytest.mark.parametrize(
    ("key_count", "minutes_left", "obstacle"), [(10, 15, NO_ETCD), (3000, 15, NO_MEMORY), (10, 7, NO_MEMORY)]
)
def test_the_restore_test_charges_less_for_overwrites_while_there_is_time_for_a_slow_start(
    backup, key_count, minutes_left, obstacle
):
    backup.context.remaining_s = minutes_left * 60
    with_3000_writes(backup, key_count=key_count)

    with pytest.raises(CannotRunError, match=obstacle):
        backup.invoke({"drill": True})


def test_a_restore_does_not_wait_for_etcd_to_start_on_many_overwrites(backup):
    backup.context.remaining_s = 900
    snapshot = with_3000_writes(backup, key_count=10)

    (skipped,) = backup.invoke({"check": snapshot})["skipped"]

    assert NO_MEMORY in skipped


def test_writes_are_not_blocked_while_etcd_starts_on_many_overwrites(backup, monkeypatch):
    backup.context.remaining_s = 900
    backup.context.memory_limit_in_mb = "1024"
    monkeypatch.setattr(Database, "read_all", lambda _self: Size(entries=5_801_000, keys=1000, overwrites=5_800_000))

    final = backup.request_final_snapshot()

    assert final.key == "last.db"
    assert NO_MEMORY in final.skipped_checks


@pytest.fixture
def install_tool(backup, tmp_path, monkeypatch):
    """Return a function that makes the trial restore run a shell command instead of etcdutl."""
    backup.context.memory_limit_in_mb = "1024"
    monkeypatch.setattr("etcd_aws_cluster.backup.inspection.install_etcd", lambda *_arguments: tmp_path)

    def install(command):
        (tmp_path / "etcdutl").write_text(f"#!/bin/sh\n{command}\n")
        (tmp_path / "etcdutl").chmod(0o755)

    return install


@pytest.mark.parametrize(
    ("command", "reason"),
    [
        ("kill -KILL $$", f"the backup function ran out of memory (raise {NO_MEMORY})"),
        ("echo fatal error: out of memory; exit 2", f"the backup function ran out of memory (raise {NO_MEMORY})"),
        ("echo Error: no space left on device; exit 1", "the backup function ran out of disk space"),
        ("echo bind: address already in use; exit 1", "a port that etcd needs was in use"),
    ],
)
def test_a_trial_that_lacks_resources_names_the_setting_only_for_memory(backup, install_tool, command, reason):
    install_tool(command)
    snapshot = backup.add_snapshot("daily.db")

    assert backup.invoke({"check": snapshot})["skipped"] == [f"etcd was not started on it, because {reason}."]
    with pytest.raises(CannotRunError, match=f"^{re.escape(reason)}$"):
        backup.invoke({"drill": True})


@pytest.mark.parametrize(("memory_mib", "names_setting"), [(1024, True), (10240, False)])
def test_a_slow_trial_names_the_setting_unless_it_is_at_its_maximum(
    backup, install_tool, monkeypatch, memory_mib, names_setting
):
    install_tool("exec /bin/sleep 600")
    monkeypatch.setattr("etcd_aws_cluster.backup.trial_restore._TIMEOUT_S", 0)
    backup.context.memory_limit_in_mb = str(memory_mib)

    skipped_checks = backup.request_final_snapshot().skipped_checks

    assert "etcdutl took more than" in skipped_checks
    assert (NO_MEMORY in skipped_checks) is names_setting


def test_the_setting_is_not_named_for_more_entries_than_any_function_can_hold(backup, monkeypatch):
    monkeypatch.setattr("etcd_aws_cluster.backup.trial_memory._ENTRY_BYTES", 10**11)

    (skipped,) = backup.invoke({"check": backup.add_snapshot("daily.db")})["skipped"]

    assert skipped.endswith("need more memory than the backup function has.")


@pytest.mark.parametrize(("memory_mib", "names_setting"), [(512, True), (1024, False)])
def test_an_inspection_without_enough_time_names_the_setting_if_it_makes_the_function_faster(
    backup, monkeypatch, memory_mib, names_setting
):
    monkeypatch.setattr("etcd_aws_cluster.backup.inspection._BYTES_PER_SECOND", 1)
    backup.context.memory_limit_in_mb = str(memory_mib)

    (skipped,) = backup.invoke({"check": backup.add_snapshot("daily.db")})["skipped"]

    assert "would time out" in skipped
    assert (NO_MEMORY in skipped) is names_setting


def test_the_setting_is_not_named_for_more_bytes_than_any_function_can_inspect(backup, monkeypatch):
    monkeypatch.setattr("etcd_aws_cluster.backup.inspection._BYTES_PER_SECOND", 1)
    monkeypatch.setattr("etcd_aws_cluster.backup.inspection.MAX_TESTED_BYTES", 1)
    backup.context.memory_limit_in_mb = "512"

    (skipped,) = backup.invoke({"check": backup.add_snapshot("daily.db")})["skipped"]

    assert skipped.endswith("would time out before it had inspected all of it.")


def test_a_snapshot_above_the_quota_is_refused(backup):
    backup.configure(etcd_quota_bytes=100)
    assert "Raise etcd:quota_mib" in backup.invoke({"check": backup.add_snapshot("daily.db")})["problem"]


def test_a_snapshot_is_refused_unless_the_functions_user_is_an_administrator_in_it(backup):
    secret = {"SecretString": json.dumps({"username": "operator", "password": "secret"})}
    backup.clients["secretsmanager"] = Mock(get_secret_value=Mock(return_value=secret))
    backup.configure(etcd_user_secret="arn:secret")
    usable = backup.add_snapshot("daily.db", snapshot_file(["a"], administrator="operator"))
    locked = backup.add_snapshot("daily.db", snapshot_file(["a"], administrator="somebody"))

    assert backup.invoke({"check": usable})["problem"] == ""
    assert "it has no user operator with the role root" in backup.invoke({"check": locked})["problem"]


@pytest.mark.parametrize(("current", "is_refused"), [('{"password": "new"}', False), ("plain text", True)])
def test_a_snapshot_that_needs_a_repair_as_root_is_refused_while_there_is_no_password_to_set(
    backup, current, is_refused
):
    versions = [{"SecretString": current}, {"SecretString": '{"password": "old"}'}]
    backup.clients["secretsmanager"] = Mock(get_secret_value=Mock(side_effect=versions))
    backup.add_signer()
    backup.configure(own_user_secret="arn:secret", policy={"client_scheme": "https"})
    snapshot = backup.add_snapshot("daily.db", snapshot_file(["a"], administrator="somebody"))

    risks = backup.invoke({"check": snapshot})["risks"]

    assert bool(risks) is is_refused
    assert all("the secret arn:secret is not a JSON object" in risk for risk in risks)


@pytest.mark.parametrize(
    ("auth", "versions", "is_refused"),
    [
        (True, [VALID_SECRET], False),
        (True, [INVALID_SECRET, VALID_SECRET], True),
        (True, [INVALID_SECRET, INVALID_SECRET], True),
        (True, [ReadTimeoutError(endpoint_url="")], False),
        (False, [INVALID_SECRET, VALID_SECRET], False),
    ],
)
def test_a_snapshot_without_authentication_is_refused_if_an_invalid_secret_prevents_enabling_it(
    backup, auth, versions, is_refused
):
    backup.clients["secretsmanager"] = Mock(get_secret_value=Mock(side_effect=versions))
    backup.configure(own_user_secret="arn:secret", auth=auth)

    risks = backup.invoke({"check": backup.add_snapshot("daily.db")})["risks"]

    assert bool(risks) is is_refused
    assert all("the secret arn:secret is not a JSON object" in risk for risk in risks)


@pytest.mark.parametrize("crashes_reader", [False, True])
def test_a_wrong_checksum_fails_the_inspection_whatever_the_content(backup, monkeypatch, crashes_reader):
    if crashes_reader:
        monkeypatch.setattr(Inspector, "_inspect_content", Mock(side_effect=IndexError))
    snapshot = backup.add_snapshot("manual.db", snapshot_file(["a"])[:-32] + bytes(32))
    assert "its checksum is wrong" in backup.invoke({"check": snapshot})["problem"]


def test_a_crash_on_an_intact_snapshot_is_no_verdict(backup, monkeypatch):
    monkeypatch.setattr(Inspector, "_inspect_content", Mock(side_effect=IndexError))
    with pytest.raises(IndexError):
        backup.invoke({"check": backup.add_snapshot("manual.db")})
