"""Adds etcd's new releases to the list of those that the project knows. ``make etcd-releases`` then tests them.

Their dates come from GitHub, and their checksums from each release's own ``SHA256SUMS``. The checksum of a
release in the list must still be the same.
"""

import sys
from collections.abc import Iterable, Mapping

from etcd_aws.release_page import ReleasePage, ReleasePageError, parse_checksums
from etcd_aws_cdk.settings.etcd_versions import LISTED_MINORS
from etcd_aws_cdk.settings.known_releases import ARCHIVE, DATES, LIST, release

_TIMEOUT_S = 60
_MAX_RELEASES = 100


class RenewalError(Exception):
    """The list stays as it is; the message says why."""


def renewed(known: str, published: Iterable[str], page: ReleasePage) -> str:
    """Return the list with the releases of ``LISTED_MINORS``, except those before a minor version's first listed one.

    Raises:
        RenewalError: A checksum differs from the checksum in the list.
        ReleasePageError: A checksum is missing.
    """
    archives = parse_checksums(known)
    versions = {match[1] for match in map(ARCHIVE.fullmatch, archives) if match}
    first = {_minor(version): release(version) for version in sorted(versions, key=release, reverse=True)}
    for version in published:
        minor = _minor(version)
        if minor in LISTED_MINORS and release(version) >= first.get(minor, ()):
            for archive, checksum in page.checksums(version).items():
                if archives.setdefault(archive, checksum) != checksum:
                    raise RenewalError(f"{archive}: the list has {archives[archive]}, the release {checksum}")
        elif release(minor) > max(map(release, LISTED_MINORS)):
            print(f"etcd {version} is out. To add its minor version, see docs/contributing/lab.md#versions.")
    return "".join(f"{archives[archive]}  {archive}\n" for archive in sorted(archives, key=_order))


def renewed_dates(known: str, checksums: str, published: Mapping[str, str]) -> str:
    """Return the list of dates, with a line for each release that has checksums. Known dates do not change."""
    dates = {version: day for version, day in published.items() if f"etcd-v{version}-" in checksums}
    for line in known.splitlines():
        version, day = line.split()
        dates[version] = day
    return "".join(f"{version}  {dates[version]}\n" for version in sorted(dates, key=release))


def _minor(version: str) -> str:
    return version.rpartition(".")[0]


def _order(archive: str) -> tuple[tuple[int, ...], str]:
    match = ARCHIVE.fullmatch(archive)
    return (release(match[1]) if match else (), archive)


def main() -> None:
    """Renew the list, and print what is new."""
    known = LIST.read_text(encoding="ascii")
    try:
        page = ReleasePage.from_environment(_TIMEOUT_S)
        published = {version: time.date().isoformat() for version, time in page.releases(_MAX_RELEASES).items()}
        text = renewed(known, published, page)
    except (RenewalError, ReleasePageError) as error:
        sys.exit(f"{LIST.name} is unchanged. {error}")
    LIST.write_text(text, encoding="ascii")
    DATES.write_text(renewed_dates(DATES.read_text(encoding="ascii"), text, published), encoding="ascii")
    new = [line.split()[1] for line in text.splitlines() if line not in known.splitlines()]
    print("\n".join(new) or "no new release")


if __name__ == "__main__":
    main()
