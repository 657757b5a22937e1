"""The configuration that ``make mutants`` gives to mutmut."""

from configparser import ConfigParser
from fnmatch import fnmatch

import pytest

from lab.paths import ROOT
from tools.mutants import AREAS, prepare


@pytest.mark.parametrize("file", ["planner.py", "rules/joining.py"])
def test_the_core_is_mutated_in_its_top_folder_and_below(file, tmp_path):
    prepare(AREAS["core"], tmp_path / "core")

    config = ConfigParser()
    config.read(tmp_path / "core" / "setup.cfg")
    patterns = config["mutmut"]["only_mutate"].splitlines()
    assert any(fnmatch(f"src/etcd_aws_cluster/core/{file}", pattern) for pattern in patterns)  # as mutmut matches


@pytest.mark.parametrize("area", AREAS.values(), ids=AREAS)
def test_each_area_names_files_that_exist(area):
    assert [path for path in area.tests if not (ROOT / "tests/unit" / path).exists()] == []
    assert [pattern for pattern in area.sources if not [*ROOT.glob(pattern), *ROOT.glob(f"lambda_src/{pattern}")]] == []
