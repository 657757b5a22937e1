"""The tests that step the clock are skipped if libfaketime cannot be loaded, so this one checks that it can."""

import importlib.util
import platform
from pathlib import Path

from lab import clock

IS_SUPPORTED = platform.machine() == "x86_64" and platform.libc_ver()[0] == "glibc"


def test_the_clock_can_be_stepped_from_a_folder_with_a_space(tmp_path, monkeypatch):
    packages = tmp_path / "my packages"
    packages.mkdir()
    if wheel := importlib.util.find_spec("libfaketime"):
        (packages / "libfaketime").symlink_to(Path(wheel.origin).parent)
    monkeypatch.syspath_prepend(packages)

    assert clock.can_step() == IS_SUPPORTED
