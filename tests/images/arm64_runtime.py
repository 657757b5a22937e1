"""Runs a function's bundle on an emulated arm64 processor, with Lambda's version of Python and with boto3.

No binfmt handler is registered, so the emulated Python cannot start arm64 programs.
"""

import importlib
import json
import shutil
import subprocess
from pathlib import Path
from typing import Any

from lab.environment import NO_ACCOUNT
from lab.paths import CACHE
from tools import conda_forge
from tools.debian import debian_root, native_command
from tools.function_python import RUNTIME

_PROCESSOR = "neoverse-n1"
"""The core of Graviton2, on which Lambda runs arm64 functions."""
_BOTO3_PACKAGES = ("boto3", "botocore", "dateutil", "jmespath", "s3transfer", "urllib3")
"""boto3 and its dependencies, which are all pure Python."""
_TASKS = Path(__file__).with_name("arm64_tasks.py")


class TaskFailedError(Exception):
    """The emulated Python has failed. The message is its error output."""


class Arm64Runtime:
    """Downloads QEMU, glibc and Python into the cache, and copies this environment's boto3 into ``folder``."""

    def __init__(self, folder: Path) -> None:
        qemu = native_command(debian_root("qemu-user"), "usr/bin/qemu-aarch64")
        system_libraries = debian_root("libc6", "libgcc-s1", architecture="arm64")
        # With -S and -P, Python finds only its standard library and what is on PYTHONPATH.
        self._python = [*qemu, "-cpu", _PROCESSOR, "-L", str(system_libraries), str(_install_python()), "-S", "-P"]
        self._boto3_folder = folder

        _copy_boto3(folder)
        self._run_python("-c", "import boto3", python_path=str(folder))  # compiles it once for all tasks

    def run(self, bundle: Path, task: str, *arguments: str) -> Any:
        """Call a function of arm64_tasks.py with this bundle, and return its result."""
        # As in Lambda, the bundle's packages take precedence, and no bytecode is written into the bundle.
        output = self._run_python("-B", str(_TASKS), task, *arguments, python_path=f"{bundle}:{self._boto3_folder}")
        return json.loads(output)

    def _run_python(self, *arguments: str, python_path: str) -> str:
        env = {**NO_ACCOUNT, "PYTHONPATH": python_path}
        process = subprocess.run([*self._python, *arguments], env=env, capture_output=True, text=True, check=False)
        if process.returncode:
            raise TaskFailedError(f"exit code {process.returncode}: {process.stderr}")
        return process.stdout


def _install_python() -> Path:
    prefix = CACHE / f"conda-{RUNTIME}-arm64"
    stamp = prefix / ".installed"
    if not stamp.exists():
        shutil.rmtree(prefix, ignore_errors=True)  # an installation may have been interrupted
        conda_forge.install(prefix, f"python={RUNTIME.removeprefix('python')}", platform="linux-aarch64")
        stamp.touch()
    return prefix / "bin" / RUNTIME


def _copy_boto3(folder: Path) -> None:
    for name in _BOTO3_PACKAGES:
        (source,) = importlib.import_module(name).__path__
        shutil.copytree(source, folder / name, ignore=shutil.ignore_patterns("__pycache__"))
