"""One application's keys go back, and forward again, while another application keeps writing."""

import re
import shlex

import pytest

from lab.clients import Clients
from lab.kv import Kv
from tests.support.lab_harness import SETTLE_S, store_changes

pytestmark = [pytest.mark.end_to_end, pytest.mark.real_etcd, pytest.mark.timeout(1200)]

PATIENT_S = (30.0, 30.0)
COUNT = 45


def values(lab, prefix="/shop/"):
    with Kv(lab.tls) as kv:
        return {key: stored.value for key, stored in kv.get_prefix(lab.client_urls(), prefix).items()}


def compact(lab):
    """Do what etcd does each hour, after the continuous backup has stored the changes."""
    with Kv(lab.tls, PATIENT_S) as kv:
        revision = kv.put(lab.client_urls()[0], "/other", "").revision
    store_changes(lab)
    lab.etcdctl.run("compaction", "--physical", str(revision))


def migrate(lab):
    """Rename the keys one by one, across several runs of the continuous backup and a compaction."""
    url = lab.client_urls()[0]
    with Kv(lab.tls, PATIENT_S) as kv:
        for number, key in enumerate(values(lab)):
            kv.put(url, key.replace("/items/", "/v2/"), "broken")
            lab.etcdctl.run("del", key)
            if number % 15 == 10:
                store_changes(lab)
            if number == 20:
                compact(lab)


def age_history(lab):
    """Leave what two hours leave: two more snapshots and compactions, after which only the backups have the keys."""
    for _ in range(2):
        lab.etcd_aws("backup")
        compact(lab)


def run_printed(lab, line):
    _program, command, _cluster, *arguments = shlex.split(line)
    return lab.etcd_aws(command, *arguments, "--yes")


def test_a_renaming_migration_is_rolled_back_exactly_and_the_rollback_is_undone_exactly(deployed):
    lab = deployed.lab
    with Kv(lab.tls, PATIENT_S) as kv:
        for number in range(COUNT):
            kv.put(lab.client_urls()[0], f"/shop/items/{number:02}", f"item {number}")
    original = values(lab)
    lab.etcd_aws("backup", "--name", "before-migration")

    with Clients(lab.client_urls, lab.tls, timeout_s=PATIENT_S) as other_application:
        store_changes(lab)
        migrate(lab)
        migrated = values(lab)
        age_history(lab)

        listing = lab.try_etcd_aws("restore-keys", "/shop/", "--prefix", "--prune", "--yes").stdout
        output = run_printed(lab, re.search(r"^etcd-aws restore-keys .*", listing, re.MULTILINE)[0])
        assert values(lab) == original
        assert f"will be DELETED: {COUNT} keys" in output
        assert output.splitlines()[-1].startswith("'/shop/' has exactly")

        age_history(lab)
        run_printed(lab, re.search(r"\n  (etcd-aws restore-keys .*)", output)[1])
        assert values(lab) == migrated

        lab.etcd_aws("restore-keys", "/shop/", "--prefix", "--prune", "--at", "name=before-migration", "--yes")
        assert values(lab) == original

    assert other_application.history.writes
    assert other_application.problems() == []


def test_the_last_lines_of_a_whole_restore_bring_back_another_applications_newer_keys(deployed):
    lab = deployed.lab
    lab.etcdctl.run("put", "/flags/old", "on")
    lab.etcd_aws("backup", "--name", "before-flags")
    lab.etcdctl.run("put", "/flags/old", "off")
    lab.etcdctl.run("put", "/flags/new", "on")
    newer_flags = values(lab, "/flags/")

    output = lab.etcd_aws("restore", "name=before-flags", "--yes")
    lab.wait_in_service(3, SETTLE_S)
    assert values(lab, "/flags/") == {"/flags/old": "on"}

    hint = re.search(r"etcd-aws restore-keys .*", output.partition(" is back")[2])[0]
    run_printed(lab, hint.replace("PREFIX", "/flags/"))
    assert values(lab, "/flags/") == newer_flags
