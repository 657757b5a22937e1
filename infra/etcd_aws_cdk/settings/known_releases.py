"""The etcd releases that this project knows."""

import re
from collections.abc import Mapping
from pathlib import Path

LIST = Path(__file__).with_name("etcd_releases.sha256")
"""The checksums of the archives, as in the releases' own ``SHA256SUMS``."""
SHA256SUMS = "https://github.com/etcd-io/etcd/releases/download/v{0}/SHA256SUMS"

# These minor versions get no more releases, and the list has no checksums for them.
_FINAL_RELEASES = {"2.3": "2.3.8", "3.4": "3.4.45"}


def release(version: str) -> tuple[int, ...]:
    """Return the numbers of a release such as 3.5.27."""
    return tuple(map(int, version.split(".")))


def known_sha256(version: str) -> Mapping[str, str]:
    """Return the SHA-256 of a release's archive for each architecture (amd64, arm64). Empty if unknown."""
    checksums = _checksums_by_archive()
    by_architecture = {}
    for architecture in ("amd64", "arm64"):
        archive = f"etcd-v{version}-linux-{architecture}.tar.gz"
        if archive in checksums:
            by_architecture[architecture] = checksums[archive]
    return by_architecture


def newest(minor: str) -> str:
    """Return the newest release of a minor version such as 3.6. Empty if the project knows none."""
    pattern = rf"etcd-v({re.escape(minor)}\.\d+)-linux-amd64\.tar\.gz"
    matches = (re.fullmatch(pattern, archive) for archive in _checksums_by_archive())
    versions = [match[1] for match in matches if match]
    if not versions:  # the list of checksums omits minor versions that get no more releases
        return _FINAL_RELEASES.get(minor, "")
    return max(versions, key=release)


def _checksums_by_archive() -> Mapping[str, str]:
    lines = (line.split() for line in LIST.read_text(encoding="ascii").splitlines())
    return {archive: checksum for checksum, archive in lines}
