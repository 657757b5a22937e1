"""Installs the client programs into .cache/clients, without changing anything outside the project."""

import hashlib
import shutil
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from lab.paths import CACHE, LabError
from lab.processes import one_at_a_time
from tools import conda_forge
from tools.debian import unpack_debian
from tools.etcd import go_program, run_tool

SOURCES: Final = Path(__file__).parent
_FOLDER: Final = (CACHE / "clients").resolve()
# Later releases of Kubernetes, CoreDNS and Traefik cannot be installed with micromamba yet.
_CONDA_PACKAGES: Final = ("kubernetes-server=1.34.3", "coredns=1.8.4", "postgresql=18", "traefik=3.7", "awscli=2", "jq")
# The Lua client stands in for APISIX, whose LuaJIT implements Lua 5.1.
_DEBIAN_PACKAGES: Final = ("lua5.1", "lua-cjson", "lua-socket", "lua-sec")


@dataclass(frozen=True)
class Programs:
    """Where the client programs are.

    Attributes:
        conda: the folder with kube-apiserver, CoreDNS, Traefik, PostgreSQL's programs, aws and jq.
        patroni: the folder with patroni and patronictl.
        go_client: the program that is built from ``go_client/``.
        lua: the root of the unpacked Debian packages.
    """

    conda: Path
    patroni: Path
    go_client: Path
    lua: Path


def install(say: Callable[[str], None]) -> Programs:
    """Install the programs that are missing or out of date.

    Raises:
        LabError: an installation failed.
    """
    go_sources = "".join(path.read_text("utf-8") for path in sorted((SOURCES / "go_client").iterdir()))
    parts = (
        ("conda", "the programs from conda-forge", " ".join(_CONDA_PACKAGES), _install_conda),
        ("patroni", "Patroni", (SOURCES / "requirements.txt").read_text("utf-8"), _install_patroni),
        ("go", "the Go client", go_sources, _build_go_client),
        ("lua", "Lua and lua-cjson", " ".join(_DEBIAN_PACKAGES), _install_lua),
    )
    with one_at_a_time(_FOLDER / "lock"):
        for name, title, inputs, installer in parts:
            folder = _FOLDER / name
            # Installed programs contain their own path, so they stop working when the project moves.
            digest = hashlib.sha256(f"{folder} {inputs}".encode()).hexdigest()
            stamp = folder / ".installed"
            if stamp.exists() and stamp.read_text("ascii") == digest:
                continue
            say(f"Installing {title}")
            shutil.rmtree(folder, ignore_errors=True)
            try:
                installer(folder)
            except subprocess.CalledProcessError as error:
                # micromamba's output is not captured, so the user has already seen it.
                output = error.stderr or error.stdout or str(error)
                raise LabError(f"Cannot install {title}:\n{output.strip()[-2000:]}") from error
            except FileNotFoundError as error:
                raise LabError(f"Cannot install {title}: {error.filename} is missing. Install it first.") from error
            stamp.write_text(digest, "ascii")
    return Programs(_FOLDER / "conda/bin", _FOLDER / "patroni/bin", _FOLDER / "go/client", _FOLDER / "lua")


def _install_conda(folder: Path) -> None:
    if not shutil.which("micromamba"):
        raise LabError("micromamba is not on the PATH. Install it: several client programs come from conda-forge.")
    conda_forge.install(folder, *_CONDA_PACKAGES)


def _install_patroni(folder: Path) -> None:
    uv = [sys.executable, "-m", "uv", "--cache-dir", str(CACHE / "uv")]
    run_tool(_FOLDER, *uv, "venv", "--python", sys.executable, str(folder))
    run_tool(SOURCES, *uv, "pip", "install", "--python", str(folder / "bin/python"), "-r", "requirements.txt")


def _build_go_client(folder: Path) -> None:
    run_tool(SOURCES / "go_client", go_program(), "build", "-trimpath", "-o", str(folder / "client"), ".")


def _install_lua(folder: Path) -> None:
    folder.mkdir()
    unpack_debian(folder, "bookworm", *_DEBIAN_PACKAGES)
