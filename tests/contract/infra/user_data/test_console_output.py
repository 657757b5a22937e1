"""The lines that etcd's unit selects for the console, from the real logs of each etcd version.

tests/images/test_arm64_console.py checks that the unit can write them to a real console.
"""

from contextlib import closing
from pathlib import Path

import pytest

from tests.contract.infra.user_data.console import console
from tests.support.real_etcd import V3, RealEtcd, eventually, find_binary

pytestmark = pytest.mark.real_etcd
META_BYTES = 2 * 4096
"""etcd opens a database whose first two pages are right."""


@pytest.mark.parametrize("version", V3)
def test_the_console_shows_why_etcd_panicked(version: str, tmp_path: Path) -> None:
    log, database = tmp_path / "a.log", tmp_path / "a.data" / "member" / "snap" / "db"
    with closing(RealEtcd(find_binary(version), tmp_path)) as etcd:
        etcd.form(["a"])
        eventually(lambda: "ready to serve client requests" in log.read_text())
        etcd.kill("a")
        content = database.read_bytes()
        database.write_bytes(content[:META_BYTES].ljust(len(content), b"\xff"))
        etcd.form(["a"])
        eventually(lambda: not etcd.is_running("a"))

    assert [line for line in console(log, tmp_path) if line.startswith("panic: ")]


@pytest.mark.parametrize("version", V3)
def test_the_console_names_a_flag_that_etcd_does_not_have(version: str, tmp_path: Path) -> None:
    with closing(RealEtcd(find_binary(version), tmp_path, ["--no-such-flag"])) as etcd:
        etcd.form(["a"])
        eventually(lambda: not etcd.is_running("a"))

    assert "flag provided but not defined: -no-such-flag" in console(tmp_path / "a.log", tmp_path)
