"""Fixtures of the tests of ``etcd-aws init``."""

import pytest


@pytest.fixture(autouse=True)
def _empty_folder(tmp_path, monkeypatch):
    """The command writes into the current folder."""
    monkeypatch.chdir(tmp_path)
