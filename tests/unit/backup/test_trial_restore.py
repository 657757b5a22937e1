"""The files of a trial restore. tests/contract/backup starts real etcd."""

from __future__ import annotations

import os
import tempfile
from pathlib import Path

import pytest

from etcd_aws_cluster.backup.trial_restore import remove_leftovers


def test_leftover_files_of_a_trial_restore_are_removed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    for process in (os.getpid(), os.getppid(), 2**30):
        (tmp_path / f"restore-test-{process}-x" / "data").mkdir(parents=True)
    remove_leftovers()
    assert [each.name for each in tmp_path.iterdir()] == [f"restore-test-{os.getppid()}-x"]
