"""The etcd releases that this project knows."""

import re
from collections.abc import Mapping
from datetime import date, timedelta
from pathlib import Path

LIST = Path(__file__).with_name("etcd_releases.sha256")
"""The checksums of the archives, as in the releases' own ``SHA256SUMS``."""
DATES = Path(__file__).with_name("etcd_releases.dates")
"""The day of each release. It may include releases whose checksums are not in ``LIST``."""
SHA256SUMS = "https://github.com/etcd-io/etcd/releases/download/v{0}/SHA256SUMS"
ARCHITECTURES = ("amd64", "arm64")
ARCHIVE = re.compile(r"etcd-v([0-9]{1,4}\.[0-9]{1,4}\.[0-9]{1,4})-linux-(?:amd64|arm64)\.tar\.gz")
"""The name of an archive that instances or functions can run. The group is its release."""

# These minor versions get no more releases, and the list has no checksums for them.
_FINAL_RELEASES = {"2.3": "2.3.8", "3.4": "3.4.45"}
_MAX_CURRENT_AGE = timedelta(days=45)
"""etcd publishes patches about once a month, so an older release probably has a successor."""
_NUMBER = "(?:0|[1-9][0-9]{0,3})"
_VERSION = re.compile(rf"{_NUMBER}\.{_NUMBER}(\.{_NUMBER})?")


def release(version: str) -> tuple[int, ...]:
    """Return the numbers of a release such as 3.5.27."""
    return tuple(map(int, version.split(".")))


def plain_version(typed_version: object) -> str:
    """Return a version without white space, quotes and a leading v. In JSON, a minor version may be a number."""
    return str(typed_version).strip().strip("'\"").strip().lower().removeprefix("v")


def is_version(text: str) -> bool:
    """Whether a string is a minor version such as 3.7, or a release such as 3.7.5."""
    return _VERSION.fullmatch(text) is not None


def is_exact(typed_version: object) -> bool:
    """Whether a valid value of ``etcd_version`` names a patch release, and not only a minor version."""
    return re.search(r"[0-9]\.[0-9]+\.[0-9]", str(typed_version)) is not None


def archive_name(version: str, architecture: str) -> str:
    """Return the file name of a release's archive for an architecture (amd64, arm64)."""
    return f"etcd-v{version}-linux-{architecture}.tar.gz"


def known_sha256(version: str, added: Mapping[str, str] | None = None) -> Mapping[str, str]:
    """Return the SHA-256 of a release's archive for each architecture (amd64, arm64). Empty if unknown.

    Args:
        added: More checksums by archive name, for archives that the list lacks.
    """
    checksums = {**(added or {}), **listed_checksums()}
    by_architecture = {}
    for architecture in ARCHITECTURES:
        archive = archive_name(version, architecture)
        if archive in checksums:
            by_architecture[architecture] = checksums[archive]
    return by_architecture


def newest(minor: str) -> str:
    """Return the release that a minor version such as 3.6 stands for: the newest with checksums. Empty if none."""
    pattern = rf"etcd-v({re.escape(minor)}\.\d+)-linux-amd64\.tar\.gz"
    matches = (re.fullmatch(pattern, archive) for archive in listed_checksums())
    versions = [match[1] for match in matches if match]
    if not versions:  # the list of checksums omits minor versions that get no more releases
        return _FINAL_RELEASES.get(minor, "")
    return max(versions, key=release)


def release_dates() -> Mapping[str, date]:
    """Return the day on which each known release was published."""
    lines = (line.split() for line in DATES.read_text(encoding="ascii").splitlines())
    return {version: date.fromisoformat(day) for version, day in lines}


def age_of(version: str, today: date) -> str:
    """Return a sentence about a release's age."""
    released_on = release_dates().get(version)
    if released_on is None:
        return f"The age of etcd {version} is unknown."
    return f"etcd {version} is {max(0, (today - released_on).days)} d old."


def describe_age(version: str, today: date) -> str:
    """Return sentences about a release's age and about newer patch releases.

    The list is as old as this installation, so the sentences say where it ends, and never that a release is the newest.
    """
    dates = release_dates()
    sentences = [age_of(version, today)]

    latest = max([version, *_patches_of_same_minor(version)], key=release)
    if latest != version:
        sentences.append(f"{latest} is newer.")
    sentences.append(f"This version of etcd-aws knows no release after {max(dates.values())}.")
    return " ".join(sentences)


def may_be_outdated(version: str, today: date) -> bool:
    """Whether a newer patch release is known, or the release may be old enough to have one."""
    dates = release_dates()
    comparable_releases = _patches_of_same_minor(version) or list(dates)
    if any(release(other) > release(version) for other in comparable_releases):
        return True

    # A release that is newer than the known ones was published after the list ends.
    earliest_publication = dates.get(version, max(dates.values()))
    return today - earliest_publication > _MAX_CURRENT_AGE


def _patches_of_same_minor(version: str) -> list[str]:
    return [other for other in release_dates() if release(other)[:2] == release(version)[:2]]


def how_to_patch(version: str, cluster: str, *, can_pin: bool) -> str:
    """Return a sentence that says how to get a newer release.

    Args:
        can_pin: Whether a settings file selects the cluster's release.
    """
    is_v2 = version.startswith("2.")  # pin refuses it
    if is_v2 or not can_pin:
        return "To patch etcd, see docs/patching.md#upgrade-etcd"
    return f"To patch etcd, run `etcd-aws pin {cluster}` and deploy (docs/patching.md#upgrade-etcd)"


def listed_checksums() -> Mapping[str, str]:
    """Return the list's checksums by archive name."""
    lines = (line.split() for line in LIST.read_text(encoding="ascii").splitlines())
    return {archive: checksum for checksum, archive in lines}
