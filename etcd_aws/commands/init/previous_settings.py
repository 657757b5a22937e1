"""Reads the etcd release from the settings that ``init`` is about to replace."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED
from etcd_aws_cdk.settings.known_releases import is_exact, is_version, plain_version
from etcd_aws_cluster.core.facts.releases import minor_of
lazy from etcd_aws_cdk.settings.model import SettingsError

from .questions import RELEASE_SETTINGS, validate
lazy from ...settings_file import clusters_as_typed, read_context


class PreviousSettings(NamedTuple):
    """What a file says about a cluster's etcd.

    Attributes:
        pin: The settings that pin a release of the recommended minor version. Empty without a pin.
        instance_type: The type for whose processor a single checksum was meant.
    """

    pin: Mapping[str, Any]
    instance_type: str


def read_previous(path: Path, cluster_name: str) -> PreviousSettings | None:
    """Return None if the file cannot be read, or has no settings of this cluster."""
    typed = _settings_of(path, cluster_name)
    if not typed:
        return None
    instance_type = str(typed.get("instance_type") or validate({}).instance_type)
    return PreviousSettings(_pin(typed), instance_type)


def warn_if_unreadable(path: Path, cluster_name: str) -> list[str]:
    """Return a warning if the file exists but cannot be read, because it may have pinned a newer release."""
    if not path.exists() or _settings_of(path, cluster_name) is not None:
        return []
    warning = (
        f"Warning: the previous {path} was invalid, so any release that it pinned was not kept. If the cluster "
        f"exists, keep the release that etcd-aws list shows: etcd-aws pin {cluster_name} RELEASE"
    )
    return [warning]


def _settings_of(path: Path, cluster_name: str) -> dict[str, Any] | None:
    """Return a cluster's settings, or None if the file cannot be read.

    They are not validated, because a mistake in another setting must not lose a pin.
    """
    try:
        clusters = clusters_as_typed(read_context(path), path, cluster_name)
    except SettingsError:
        return None
    return clusters[cluster_name].settings if cluster_name in clusters else {}


def _pin(typed: Mapping[str, Any]) -> dict[str, Any]:
    """Return the pin even if it is invalid. The cluster may run that release, for example with checksums from -c."""
    pin = {name: typed[name] for name in RELEASE_SETTINGS if typed.get(name)}
    version = plain_version(pin.get("etcd_version"))

    is_recommended_minor = is_version(version) and minor_of(version) == minor_of(RECOMMENDED)
    is_pinned = is_exact(version) or "etcd_sha256" in pin
    if not is_recommended_minor or not is_pinned:
        return {}
    return pin | {"etcd_version": version}
