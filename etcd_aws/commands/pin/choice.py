"""Decides which release to pin, and which checksums to keep. Nothing here reads the network or the settings file."""

from collections.abc import Mapping
from typing import NamedTuple

from etcd_aws_cdk.settings.checksums import entries_of, releases_of
from etcd_aws_cdk.settings.known_releases import listed_checksums, newest, release
from etcd_aws_cluster.core.facts.releases import is_newer, minor_of

from ...errors import CommandError
from ...release_page import Patches
from .old_pin import CHECKSUMS, OldPin


class Choice(NamedTuple):
    """The release to pin, and the ones that were passed over.

    Attributes:
        reverted: The patch from which the user has gone back.
        too_young: The newest patch, if it is less than a week old.
        earlier: On a return to a minor version, a lower patch to which the user may have gone back.
    """

    release: str
    reverted: str | None = None
    too_young: str | None = None
    earlier: str | None = None


def choose_patch(minor: str, old: OldPin, patches: Patches) -> Choice:
    """Choose the newest patch that is old enough, and never a lower one than the settings have."""
    lowest = old.newest_known(minor)
    if old.release and minor_of(old.release) == minor_of(minor):
        lowest = old.release

    candidates = [lowest, *patches.old_enough]
    if newest(minor) not in patches.too_young:  # the release page has only recent releases, and may lack this one
        candidates.append(newest(minor))
    chosen = max(candidates, key=release)

    newer_patches = [version for version in patches.too_young if is_newer(version, chosen)]
    too_young = max(newer_patches, key=release, default=None)

    has_gone_back = chosen != lowest and chosen in releases_of(old.entries)
    if has_gone_back:
        return Choice(lowest, reverted=chosen, too_young=too_young)
    return Choice(chosen, too_young=too_young, earlier=_earlier_patch(chosen, old))


def _earlier_patch(chosen: str, old: OldPin) -> str | None:
    """Return ``Choice.earlier``. For another minor version, the file does not show which patch ran last."""
    if old.release and minor_of(old.release) == minor_of(chosen):
        return None
    used_patches = [version for version in releases_of(old.entries) if minor_of(version) == minor_of(chosen)]
    if chosen not in used_patches or len(used_patches) == 1:
        return None
    return min(used_patches, key=release)


def known_entries(version: str, old: OldPin) -> dict[str, str]:
    """Return a release's checksums from the file and the list. Validation refuses a file that contradicts the list."""
    return entries_of(version, {**listed_checksums(), **old.entries})


def refuse_contradictions(version: str, checksums: Mapping[str, str], old: OldPin) -> None:
    """Refuse a release's checksums if the list or the file has other ones.

    Raises:
        CommandError: Either side is wrong, or the archive has been replaced.
    """
    remedy = "Either one is wrong, or the archive has been replaced. Find out which before you deploy this release"
    for source, known in (("the built-in checksums", listed_checksums()), (CHECKSUMS, old.entries)):
        for archive, checksum in checksums.items():
            if known.get(archive, checksum) != checksum:
                raise CommandError(
                    f"{archive} has the checksum {known[archive]} in {source}, and not {checksum}. {remedy}"
                )

    if version == old.release and old.single_checksum and old.single_checksum not in checksums.values():
        raise CommandError(
            f"{CHECKSUMS} is {old.single_checksum}, but the archives of etcd {version} have the checksums "
            f"{' and '.join(checksums.values())}. {remedy}"
        )


def entries_to_keep(version: str, old: OldPin) -> dict[str, str]:
    """Return the entries that stay beside the new release's.

    The previous release's entries are for going back without a network. A newer release's entries show that the user
    has gone back, so that a scheduled job does not propose that release again.
    """
    if old.release is None or old.release == version:
        return dict(old.entries)

    oldest_to_keep = min(old.release, version, key=release)
    kept: dict[str, str] = {}
    for other in releases_of(old.entries):
        if not is_newer(oldest_to_keep, other):
            kept |= entries_of(other, old.entries)
    if is_newer(old.release, version):
        kept |= known_entries(old.release, old)  # a release from the project's list may have had no entries
    return kept
