"""Adds etcd's new releases to the list of those that the project knows. ``make etcd-releases`` then tests them.

Their dates come from GitHub, and their checksums from each release's own ``SHA256SUMS``. The checksum of a
release in the list must still be the same.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable, Mapping

import requests

from etcd_aws_cdk.settings.etcd_versions import TESTED
from etcd_aws_cdk.settings.known_releases import DATES, LIST, SHA256SUMS, release

# https://docs.github.com/en/rest/releases/releases#list-releases
_RELEASES = "https://api.github.com/repos/etcd-io/etcd/releases?per_page=100"
_ARCHIVE = re.compile(r"etcd-v([0-9]+\.[0-9]+\.[0-9]+)-linux-(?:amd64|arm64)\.tar\.gz")
_LINE = re.compile(r"([0-9a-f]{64})[ *]+(\S+)")


class RenewalError(Exception):
    """The list stays as it is; the message says why."""


def renewed(known: str, published: Iterable[str]) -> str:
    """Return the list with all releases of its minor versions that are newer than its first one.

    Raises:
        RenewalError: A checksum is missing, or differs from that in the list.
    """
    archives = _archives(known)
    versions = {match[1] for match in map(_ARCHIVE.fullmatch, archives) if match}
    first = {_minor(version): release(version) for version in sorted(versions, key=release, reverse=True)}
    for version in published:
        minor = _minor(version)
        if minor in first and release(version) >= first[minor]:
            for archive, checksum in _checksums(version).items():
                if archives.setdefault(archive, checksum) != checksum:
                    raise RenewalError(f"{archive}: the list has {archives[archive]}, the release {checksum}")
        elif minor not in TESTED and release(version) > max(map(release, versions)):
            print(f"etcd {version} is out. Its minor version is not in TESTED in settings/etcd_versions.py.")
    return "".join(f"{archives[archive]}  {archive}\n" for archive in sorted(archives, key=_order))


def renewed_dates(known: str, checksums: str, published: Mapping[str, str]) -> str:
    """Return the list of dates, with a line for each release that has checksums. Known dates do not change."""
    dates = {version: day for version, day in published.items() if f"etcd-v{version}-" in checksums}
    for line in known.splitlines():
        version, day = line.split()
        dates[version] = day
    return "".join(f"{version}  {dates[version]}\n" for version in sorted(dates, key=release))


def _published() -> dict[str, str]:
    """Return the day of each final release, by version."""
    dates = {}
    for entry in _get(_RELEASES).json():
        is_final = not entry["draft"] and not entry["prerelease"]
        if is_final and re.fullmatch(r"v[0-9]+\.[0-9]+\.[0-9]+", entry["tag_name"]):
            dates[entry["tag_name"].removeprefix("v")] = entry["published_at"].partition("T")[0]
    return dates


def _checksums(version: str) -> Mapping[str, str]:
    url = SHA256SUMS.format(version)
    found = {name: checksum for name, checksum in _archives(_get(url).text).items() if _ARCHIVE.fullmatch(name)}
    wanted = {f"etcd-v{version}-linux-{processor}.tar.gz" for processor in ("amd64", "arm64")}
    if found.keys() != wanted:
        raise RenewalError(
            f"{url} has {', '.join(sorted(found)) or 'no archive'}, expected {', '.join(sorted(wanted))}"
        )
    return found


def _archives(text: str) -> dict[str, str]:
    """Read the checksums by the files' names, as ``sha256sum`` writes them."""
    return {match[2]: match[1] for match in map(_LINE.fullmatch, text.splitlines()) if match}


def _get(url: str) -> requests.Response:
    answer = requests.get(url, timeout=(5, 60))
    answer.raise_for_status()
    return answer


def _minor(version: str) -> str:
    return version.rpartition(".")[0]


def _order(archive: str) -> tuple[tuple[int, ...], str]:
    match = _ARCHIVE.fullmatch(archive)
    return (release(match[1]) if match else (), archive)


def main() -> None:
    """Renew the list, and print what is new."""
    known = LIST.read_text(encoding="ascii")
    try:
        published = _published()
        text = renewed(known, published)
    except (RenewalError, requests.RequestException) as error:
        sys.exit(f"{LIST.name} is unchanged. {error}")
    LIST.write_text(text, encoding="ascii")
    DATES.write_text(renewed_dates(DATES.read_text(encoding="ascii"), text, published), encoding="ascii")
    new = [line.split()[1] for line in text.splitlines() if line not in known.splitlines()]
    print("\n".join(new) or "no new release")


if __name__ == "__main__":
    main()
