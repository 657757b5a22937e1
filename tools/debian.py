"""Downloads Debian's packages and unpacks them into a folder.

Nothing is installed, and the packages' scripts do not run. It needs apt and Debian's keyring, which Ubuntu has in the
package debian-archive-keyring.
"""

import fcntl
import hashlib
import platform
import subprocess
import tempfile
from pathlib import Path
from typing import Final

FOLDER: Final = Path(__file__).parents[1] / ".cache" / "debian"
NATIVE: Final = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
"""This machine's architecture, as Debian and Go name it."""
_SOURCE: Final = "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian {} main\n"
_SUITE: Final = "bookworm"


def debian_root(*packages: str, architecture: str = NATIVE) -> Path:
    """Return a root directory with these packages and their dependencies. It is cached, so do not change it."""
    digest = hashlib.sha256(" ".join([_SUITE, *packages]).encode()).hexdigest()
    root = FOLDER / f"{packages[0]}-{architecture}-{digest[:8]}"

    FOLDER.mkdir(parents=True, exist_ok=True)
    with (FOLDER / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not root.exists():
            with tempfile.TemporaryDirectory(dir=FOLDER) as temporary:
                _make_root(Path(temporary), packages, architecture).rename(root)
    return root


def native_command(root: Path, program: str) -> list[str]:
    """Return the command that runs a program of a native root, such as ``usr/bin/ls``, with that root's libraries."""
    libraries = root / "usr" / "lib" / f"{platform.machine()}-linux-gnu"
    (loader,) = libraries.glob("ld-linux-*")
    return [str(loader), "--library-path", str(libraries), str(root / program)]


def unpack_debian(folder: Path, suite: str, *packages: str) -> None:
    """Unpack packages into an empty folder, without their dependencies."""
    apt = _set_up_apt(folder, suite, NATIVE)
    _run(folder, *apt, "download", *packages)
    for package in folder.glob("*.deb"):
        _run(folder, "dpkg", "-x", str(package), str(folder))


def _make_root(folder: Path, packages: tuple[str, ...], architecture: str) -> Path:
    apt = _set_up_apt(folder, _SUITE, architecture)
    _run(folder, *apt, "install", "--download-only", "--no-install-recommends", *packages)

    root = folder / "root"
    for name in ("bin", "sbin", "lib"):
        (root / "usr" / name).mkdir(parents=True)
        (root / name).symlink_to(f"usr/{name}")
    # dpkg -x would replace those links with directories.
    extract = 'dpkg-deb --fsys-tarfile "$0" | tar --extract --keep-directory-symlink'
    for package in sorted(folder.glob("archives/*.deb")):
        _run(root, "bash", "-o", "pipefail", "-c", extract, str(package))
    return root


def _set_up_apt(folder: Path, suite: str, architecture: str) -> list[str]:
    """Return an apt-get command that keeps its state in this folder, and regards no package as installed."""
    (folder / "sources.list").write_text(_SOURCE.format(suite))
    (folder / "lists" / "partial").mkdir(parents=True)
    (folder / "archives" / "partial").mkdir(parents=True)
    settings = {
        "APT::Architecture": architecture,
        "APT::Architectures": architecture,
        "Dir::Etc::SourceList": f"{folder}/sources.list",
        "Dir::Etc::SourceParts": "/dev/null",
        "Dir::Etc::PreferencesParts": "/dev/null",
        "Dir::State": str(folder),
        "Dir::State::Lists": f"{folder}/lists",
        "Dir::State::Status": "/dev/null",
        "Dir::Cache": str(folder),
        "Dir::Log": str(folder),
        "Debug::NoLocking": "true",
        "Acquire::Languages": "none",
        # Mirrors may be behind.
        "Acquire::Check-Valid-Until": "false",
        "APT::Sandbox::User": "",
    }
    apt = ["apt-get", "-qq", *(f"-o{key}={value}" for key, value in settings.items())]
    _run(folder, *apt, "update")
    return apt


def _run(folder: Path, *command: str) -> None:
    try:
        subprocess.run(command, cwd=folder, capture_output=True, text=True, check=True)
    except subprocess.CalledProcessError as error:
        error.add_note(error.stderr)
        raise
