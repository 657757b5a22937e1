"""Import, export, clone and the recovery of keys, with the installed command and an operator's role."""

import json
import os
import re
import shutil
import subprocess
from base64 import b64encode
from pathlib import Path

import pytest

from etcd_aws_cluster.snapshot import bolt
from lab import Lab
from lab.crashes import raise_if_crashed
from lab.etcdctl import Etcdctl
from lab.kv import Kv
from lab.loopback_only import sealed
from lab.paths import CACHE
from lab.settings import OPERATOR_ROLE
from tests.support.backup_files import gzipped, zipped
from tests.support.installed import install
from tests.support.lab_harness import SETTINGS, SETTLE_S, networks, next_moment, store_changes
from tests.support.real_etcd import REQUEST_TIMEOUTS_S, V3, RealEtcd, eventually, find_binary

pytestmark = [pytest.mark.end_to_end, pytest.mark.real_etcd, pytest.mark.timeout(900)]

EVERYTHING = json.dumps({"Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]})


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    """The clusters ``etcd`` and ``other``. The role ``intern`` may do everything, but no setting names it."""
    with Lab(tmp_path_factory.mktemp("transfers")) as lab:
        lab.make_role("intern")
        lab.client("iam").put_role_policy(RoleName="intern", PolicyName="all", PolicyDocument=EVERYTHING)
        lab.hold_backup_schedules()  # the tests start each run themselves
        first, second, *_ = map(str, networks(lab))
        clusters = [{"cluster_name": "etcd", "vpc_cidr": first}, {"cluster_name": "other", "vpc_cidr": second}]
        # One member each, because most tests replace all instances. test_backups.py restores three.
        lab.deploy(SETTINGS | {"etcd:size": "1", "etcd:clusters": json.dumps(clusters)})
        for name in ("etcd", "other"):
            lab.wait_in_service(1, SETTLE_S, name)
        yield lab


@pytest.fixture(scope="module")
def etcd_aws(lab):
    """Runs the installed command, and returns all its output."""
    place = CACHE / "package-for-transfers"
    program = install(place) / "etcd-aws"

    def run(*words, role=OPERATOR_ROLE, code=0):
        environment = sealed({**os.environ, **lab._as_client(role), "TZ": "Asia/Tokyo", "PYTHONPATH": ""})
        done = subprocess.run(
            [program, *map(str, words)], cwd=place, env=environment, capture_output=True, text=True, check=False
        )
        raise_if_crashed(done.stderr)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    yield run
    shutil.rmtree(place)


def content(etcdctl):
    """Return the keys with their values and leases, and the leases' times."""
    keys = json.loads(etcdctl.run("get", "--prefix", "/", "-w", "json")).get("kvs", ())
    leases = {each["lease"] for each in keys if "lease" in each}
    times = {
        lease: json.loads(etcdctl.run("lease", "timetolive", f"{lease:x}", "-w", "json"))["granted-ttl"]
        for lease in leases
    }
    return {each["key"]: (each["value"], each.get("lease")) for each in keys}, times


def foreign_snapshot(minor, folder, *, has_users=False, history_mb=0, is_corrupt=False):
    """Return a snapshot of an etcd that somebody runs by hand, and its content. With users it has leases too.

    The member's own database file is copied to ``db`` beside the snapshot.
    """
    binary, path = find_binary(minor), folder / "old.db"
    hosts = RealEtcd(binary, folder)
    try:
        hosts.form(["old"])
        etcdctl = Etcdctl(binary, [hosts.endpoint("old")])
        eventually(lambda: hosts.is_running("old") and "ready to serve" in (folder / "old.log").read_text())
        etcdctl.run("put", "/app/version", f"{minor} {folder.name}")
        if has_users:
            etcdctl.run("put", "/app/lock", "held", f"--lease={etcdctl.run('lease', 'grant', '9000').split()[1]}")
        with Kv(timeout_s=REQUEST_TIMEOUTS_S) as kv:
            for _ in range(history_mb):
                large = {"key": b64encode(b"/app/large").decode(), "value": b64encode(os.urandom(10**6)).decode()}
                kv.post(hosts.endpoint("old"), "/v3/kv/put", large)
            found = content(etcdctl)
            if is_corrupt:
                alarm = {"action": "ACTIVATE", "memberID": "10", "alarm": "CORRUPT"}
                kv.post(hosts.endpoint("old"), "/v3/maintenance/alarm", alarm)
        if has_users:
            for command in ("user add root:old", "user grant-role root root", "user add legacy:old", "auth enable"):
                etcdctl.run(*command.split())
        etcdctl.run("snapshot", "save", str(path), *["--user=root:old"] * has_users)
        shutil.copy(folder / "old.data/member/snap/db", folder)
    finally:
        hosts.close()
    return path, found


def test_a_snapshot_with_a_corrupt_alarm_needs_force_and_is_listed_only_then(lab, etcd_aws, tmp_path):
    path, expected = foreign_snapshot(V3[-1], tmp_path, is_corrupt=True)

    said = etcd_aws("restore", "etcd", "--from", path, "--yes", code=2)
    assert "has a CORRUPT alarm against member a." in said
    assert not imports(etcd_aws)

    etcd_aws("restore", "etcd", "--from", path, "--yes", "--force")
    lab.run_now(SETTLE_S)
    assert content(lab.etcdctl) == expected
    assert len(imports(etcd_aws)) == 1


def imports(etcd_aws):
    listed = json.loads(etcd_aws("backup", "etcd", "--list", "-o", "json"))
    return [snapshot for snapshot in listed if snapshot["key"] in {"imported.db", "assembled.db"}]


def source_in_format(lab, snapshot, form):
    """Return what follows --from for a snapshot in one of the forms that people have."""
    if form == "zip":
        snapshot.write_bytes(zipped({"etcd-snapshot-server-1797476400": snapshot.read_bytes()}))
    elif form == "gzip in S3":
        lab.client("s3").create_bucket(Bucket="kops")
        lab.client("s3").put_object(Bucket="kops", Key="main/etcd.backup.gz", Body=gzipped(snapshot.read_bytes()))
        return "s3://kops/main/etcd.backup.gz"
    elif form == "database":
        return snapshot.with_name("db")
    return snapshot


FORMS = ["snapshot", "zip", "gzip in S3", "database"]
PLAIN = [(minor, "snapshot", False) for minor in V3[:-1]]
WITH_USERS_AND_LEASES = [(minor, form, True) for minor, form in zip(V3[-len(FORMS) :], FORMS, strict=True)]


@pytest.mark.parametrize("case", PLAIN + WITH_USERS_AND_LEASES, ids=lambda case: "-".join(map(str, case)))
def test_a_backup_of_another_etcd_is_imported(lab, etcd_aws, tmp_path, case):
    minor, form, has_users = case
    history_mb = 9 if form == "gzip in S3" else 0  # boto3 transfers more than 8 MiB in parts
    path, expected = foreign_snapshot(minor, tmp_path, has_users=has_users, history_mb=history_mb)
    source = source_in_format(lab, path, form)

    said = etcd_aws("restore", "etcd", "--from", source, "--yes")

    assert f"{Path(source).name}', NOT this cluster" in said
    assert "no keys of etcd's v2 API" in said
    assert ("It has no checksum" in said) == (form == "database")
    assert "CORRUPT" not in said
    lab.run_now(SETTLE_S)
    assert content(lab.etcdctl) == expected
    assert ("legacy" in lab.etcdctl.run("user", "list").split()) == has_users
    for file in (path, path.with_name("db")):
        file.unlink()


def test_an_export_is_an_ordinary_snapshot_and_gives_equal_data_when_imported(lab, etcd_aws, tmp_path):
    before, path = content(lab.etcdctl), tmp_path / "orders.db"
    assert before[1]

    etcd_aws("backup", "etcd", "--out", path)

    assert path.stat().st_mode & 0o777 == 0o600
    etcdutl = Path(lab.state.etcd).with_name("etcdutl")
    subprocess.run([etcdutl, "snapshot", "restore", path, f"--data-dir={tmp_path / 'data'}"], check=True)
    shutil.rmtree(tmp_path / "data")
    assert "expected a new file" in etcd_aws("backup", "etcd", "--out", path, code=2)
    lab.etcdctl.run("del", "--prefix", "/")
    lab.client("s3").create_bucket(Bucket="elsewhere")
    lab.client("s3").upload_file(str(path), "elsewhere", "2026/my orders.db")
    etcd_aws("restore", "etcd", "--from", "s3://elsewhere/2026/my orders.db", "--yes")
    lab.run_now(SETTLE_S)
    assert content(lab.etcdctl) == before


def test_the_error_for_another_role_names_the_setting_that_grants_access(lab, etcd_aws, tmp_path):
    members = lab.instances()
    path, _ = foreign_snapshot(V3[-1], tmp_path)
    for command in (
        ("backup", "etcd", "--out", tmp_path / "stolen.db"),
        ("restore", "etcd", "--from", path, "--yes"),
        ("restore", "other", "--from", "cluster:etcd", "--yes"),
    ):
        assert "etcd:backup_operator_role" in etcd_aws(*command, role="intern", code=2)
    assert not list(tmp_path.glob("*stolen*"))
    assert lab.instances() == members


def test_an_invalid_import_is_refused_before_anything_changes(lab, etcd_aws, tmp_path):
    members, before = lab.instances(), imports(etcd_aws)
    path, _ = foreign_snapshot(V3[-1], tmp_path)
    snapshot = path.read_bytes()
    path.write_bytes(snapshot[:-100])
    lab.client("s3").create_bucket(Bucket="damaged")
    lab.client("s3").put_object(Bucket="damaged", Key="changed.db", Body=snapshot.replace(b"/app/", b"/APP/"))
    for source, problem in {
        path: "is incomplete",
        "s3://damaged/changed.db": "changed.db cannot be restored: its checksum is wrong",
        "s3://damaged/missing.db": "cannot be read",
        "cluster:missing": "missing",
    }.items():
        assert problem in etcd_aws("restore", "etcd", "--from", source, "--yes", "--force", code=2)
    assert lab.instances() == members
    assert imports(etcd_aws) == before


def test_an_interrupted_upload_is_not_listed_as_a_backup(lab, etcd_aws, tmp_path):
    path = tmp_path / "large.db"
    with path.open("w+b") as file:
        bolt.write(file, {b"key": [(b"large", os.urandom(20 * 1024**2))]}, 4096)  # three parts
    before = etcd_aws("backup", "etcd", "--list")
    lab.control.tell("/faults", action="s3:PutObject", count=2, code="")  # the upload begins, and a part arrives
    lab.control.tell("/faults", action="s3:PutObject", count=1, code="InvalidRequest")

    assert "the transfer failed" in etcd_aws("restore", "etcd", "--from", path, "--yes", code=2)

    path.unlink()
    assert etcd_aws("backup", "etcd", "--list") == before


def test_a_cluster_is_cloned_at_a_point_in_time(lab, etcd_aws, tmp_path):
    path, expected = foreign_snapshot(V3[-1], tmp_path)
    etcd_aws("restore", "other", "--from", path, "--yes")
    etcd_aws("backup", "other")
    members = lab.instances("other")

    said = etcd_aws("restore", "etcd", "--from", "cluster:other", "--at", next_moment(lab), "--yes")

    assert "an import of 'cluster:other', NOT this cluster" in said
    lab.run_now(SETTLE_S)
    assert content(lab.etcdctl) == expected
    assert lab.instances("other") == members


@pytest.fixture(scope="module")
def moment(lab):
    """A time between two snapshots. The keys were changed afterwards, and etcd has compacted that history."""
    store_changes(lab)
    for name in ("/app/config", "/app/config.old", "/app/flag"):
        lab.etcdctl.run("put", name, "right")
    store_changes(lab)
    moment = next_moment(lab)
    lab.etcdctl.run("del", "--prefix", "/app/config")
    lab.etcdctl.run("put", "/app/flag", "newer")
    store_changes(lab)
    revision = json.loads(lab.etcdctl.run("put", "/other", "x", "-w", "json"))["header"]["revision"]
    store_changes(lab)
    lab.etcdctl.run("compact", str(revision))
    return moment


def values(lab):
    words = lab.etcdctl.run("get", "/app/config", "/app/g").split()
    return dict(zip(words[::2], words[1::2], strict=True))


def test_history_shows_when_keys_were_deleted_after_a_compaction(etcd_aws, moment):
    changes = json.loads(etcd_aws("history", "etcd", "/app/config", "-o", "json"))["changes"]
    assert changes[0]["deleted"] == 2
    assert changes[0]["since"][:19] <= moment[:19].replace(" ", "T") <= changes[0]["until"][:19]


def test_keys_are_restored_from_the_backups(lab, etcd_aws, moment):
    refusal = etcd_aws("restore-keys", "etcd", "/app/config", "--at", moment, "--yes", code=2)
    (time_of_backup,) = re.findall(r"restore-keys etcd /app/config --at (\S+)", refusal)
    command = ("restore-keys", "etcd", "--at", time_of_backup, "--yes")
    said = etcd_aws(*command, "/app/config", "--dry-run")
    assert "JST" in said
    assert values(lab) == {"/app/flag": "newer"}

    assert "does not reach back that far" in etcd_aws(*command, "/app/config")
    assert values(lab) == {"/app/config": "right", "/app/flag": "newer"}
    etcd_aws(*command, "/app/", "--prefix", "--only-deleted")
    assert values(lab) == {"/app/config": "right", "/app/config.old": "right", "/app/flag": "newer"}


def test_a_time_between_two_snapshots_is_exported(lab, etcd_aws, moment, tmp_path):
    etcd_aws("backup", "etcd", "--out", tmp_path / "then.db", "--at", moment)
    etcd_aws("restore", "etcd", "--from", tmp_path / "then.db", "--yes")
    lab.run_now(SETTLE_S)
    assert set(values(lab).values()) == {"right"}


def test_the_newest_snapshot_in_another_clusters_bucket_is_restored(lab, etcd_aws):
    said = etcd_aws("restore", "etcd", "--from", f"s3://{lab.backup_bucket('other')}", "--yes")
    assert "/us-east-1/other', NOT this cluster" in said
    lab.run_now(SETTLE_S)
    assert values(lab) == {}
