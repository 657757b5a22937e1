"""Chooses the etcd release of the new settings. Only a new cluster gets one that was looked up (decision 0026)."""

from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any, NamedTuple

from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED, TESTED
from etcd_aws_cdk.settings.known_releases import release
from etcd_aws_cluster.core.facts.releases import permissions_warning

from ...errors import CommandError
from ...release_page import ReleasePage, ReleasePageError
from .existing_stack import StackSearch
from .previous_settings import PreviousSettings
from .questions import validate

DEADLINE_S = 5.0
_RELEASE_COUNT = 30
"""About ten months of releases. GitHub describes each file of each release, so a longer list would be slow."""


class ReleaseChoice(NamedTuple):
    """A release, and the reason for it.

    Attributes:
        settings: The settings that select the release. Empty for the newest one in the project's list.
        is_deployable: False if synthesis refuses a kept pin, so that the user must first choose a release.
    """

    settings: Mapping[str, Any]
    message: str
    is_deployable: bool = True


def choose_release(
    settings: Mapping[str, Any], previous: PreviousSettings | None, search: StackSearch, now: datetime
) -> ReleaseChoice:
    """Keep a pinned release, or else look up a current one, unless the cluster may be deployed."""
    if previous and previous.pin:
        return _keep_pin(settings, previous)

    listed = f"etcd {TESTED[RECOMMENDED]} is the newest {RECOMMENDED} with built-in checksums."
    if search.has_found(settings["cluster_name"]):
        return ReleaseChoice({}, f"{listed} No newer one was looked up, because the cluster exists.")
    if previous and not search.is_certain:
        return ReleaseChoice({}, f"{listed} No newer one was looked up, because the cluster may exist.")

    try:
        page = ReleasePage.from_environment(DEADLINE_S)
        choice = page.within_timeout(lambda: _look_up(page, now))
    except ReleasePageError as error:
        remedy = f"To repeat the lookup: etcd-aws pin {settings['cluster_name']}"
        return ReleaseChoice({}, f"{listed} The lookup of a newer one failed: {error}.\n{remedy}")
    return choice or ReleaseChoice({}, f"{listed} etcd's release page has no newer one that is at least a week old.")


def describe_defects(settings: Mapping[str, Any]) -> Iterator[str]:
    """Yield a known defect of a new cluster's release, and how to avoid it."""
    version = validate(settings).etcd_version
    if defect := permissions_warning(version):
        yield f"Warning: {defect}."
        yield f"A new cluster with authentication needs a fixed release: etcd-aws pin {settings['cluster_name']}"


def _keep_pin(settings: Mapping[str, Any], previous: PreviousSettings) -> ReleaseChoice:
    try:
        pinned = validate({**settings, **previous.pin})
    except CommandError as error:
        message = (
            f"etcd {previous.pin['etcd_version']} stays, because the previous settings pinned it.\n"
            f"Warning: correct this pin before you deploy, for example with etcd-aws pin {settings['cluster_name']}. "
            f"{error}"
        )
        return ReleaseChoice(previous.pin, message, is_deployable=False)

    message = f"etcd {pinned.etcd_version} stays, because the previous settings pinned it."
    if pinned.single_checksum and pinned.instance_type != previous.instance_type:
        message += (
            f" Its checksum is for the processor of {previous.instance_type}. Set instance_type to that type again, "
            "or use checksums by archive name (docs/patching.md#pin-a-release)."
        )
    return ReleaseChoice(previous.pin, message)


def _look_up(page: ReleasePage, now: datetime) -> ReleaseChoice | None:
    """Return the newest patch release that is old enough, or None if the project's list is as new."""
    patches = page.patches(RECOMMENDED, _RELEASE_COUNT, now)
    if not patches.old_enough and not patches.too_young:
        raise ReleasePageError(f"{page.api_url} lists no recent release of etcd {RECOMMENDED}")

    chosen = max([TESTED[RECOMMENDED], *patches.old_enough], key=release)
    if chosen == TESTED[RECOMMENDED]:
        return None

    pin = {"etcd_version": chosen, "etcd_sha256": page.checksums(chosen)}
    message = (
        f"etcd {chosen} is the newest {RECOMMENDED} that is at least a week old. "
        f"Its checksums are not built in, so they are from {page.checksums_url(chosen)}"
    )
    return ReleaseChoice(pin, message)
