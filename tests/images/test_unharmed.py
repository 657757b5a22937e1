"""A test run fails if it has changed the machine that it runs on."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.images.machine import ROOTFS

pytestmark = pytest.mark.debian_root

_HARM = {
    "mount": "subprocess.run(['mount', '-t', 'tmpfs', 'left', '{folder}'], check=True)",
    "device": "os.chmod('/dev/null', 0o620)",
    "nothing": "",
}


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root: namespaces, mounts")
@pytest.mark.parametrize("harm", _HARM)
def test_a_run_that_harms_the_machine_fails(harm: str, tmp_path: Path) -> None:
    """It runs in a mount namespace with its own /dev, so the real machine does not change."""
    test = tmp_path / "test_harm.py"
    test.write_text(f"import os, subprocess\ndef test(): {_HARM[harm].format(folder=tmp_path) or 'pass'}\n")
    own_dev = "mount -t tmpfs dev /dev && mknod -m 666 /dev/null c 1 3 && mknod -m 666 /dev/urandom c 1 9"
    inner = [sys.executable, "-m", "pytest", "-p", "tests.support.unharmed", f"--rootdir={tmp_path}", "-c", os.devnull]
    done = subprocess.run(
        ["unshare", "--mount", "sh", "-c", f'{own_dev} && exec "$@"', "sh", *inner, str(test)],
        capture_output=True,
        text=True,
        check=False,
        cwd=ROOTFS.parents[1],
    )
    assert "1 passed" in done.stdout, done.stdout + done.stderr
    assert done.returncode == (harm != "nothing")
    assert ("the machine is not as it was" in done.stdout) == (harm != "nothing")
