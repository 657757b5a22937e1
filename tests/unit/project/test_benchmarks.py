"""The benchmark's table, and which script it agrees to run."""

import argparse
import math
from pathlib import Path

import pytest

from benchmarks.bash_container import read_script
from benchmarks.results import Results, figures


def test_figures_are_the_median_with_the_fastest_and_the_slowest_run() -> None:
    assert figures([0.5, 0.25, 2.0]) == "0.5 [0.25 to 2]"
    assert figures([120.4, 8.0, 30.0]) == "30 [8 to 120]"
    assert figures([3, 3, 3]) == "3"


def test_each_value_is_in_its_column_and_a_cell_without_values_is_empty() -> None:
    results = Results("before", "after")
    results.add("form", "after", 2)
    results.add("form", "before", 5)
    results.add("form", "after", 4)
    results.add("detect", "before", math.inf)
    assert results.table().splitlines()[2:] == ["| form | 5 | 3 [2 to 4] |", "| detect | timeout |  |"]


@pytest.mark.parametrize("name", ["other", "missing"])
def test_only_the_known_version_of_the_bash_script_is_accepted(tmp_path: Path, name: str) -> None:
    (tmp_path / "other").write_text("echo hello\n")
    with pytest.raises(argparse.ArgumentTypeError, match=f"{name} is not the file etcd-aws-cluster of"):
        read_script(str(tmp_path / name))
