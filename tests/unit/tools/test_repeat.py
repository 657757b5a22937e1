"""``make repeat`` names what failed, and in which runs."""

from pathlib import Path

from tools.repeat import repeat

MAKEFILE = """
tests:
\t@test ! -e 2.log -o -e 3.log || { echo 'FAILED tests/test_a.py::test_b[two words] - assert 1 == 2'; exit 1; }
"""


def test_a_test_that_fails_only_in_the_second_run_is_named(tmp_path: Path) -> None:
    (tmp_path / "Makefile").write_text(MAKEFILE, encoding="utf-8")
    failed = repeat(3, ["env", "LC_ALL=C", "MAKEFLAGS=", "make", "-C", str(tmp_path)], tmp_path)
    assert failed == {"tests/test_a.py::test_b[two words]": [2], "make tests": [2]}


def test_a_failure_without_a_name_counts_too(tmp_path: Path) -> None:
    assert repeat(2, ["false"], tmp_path) == {"exit code 1": [1, 2]}
