"""Reads the etcd release from the settings that ``init`` is about to replace."""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED
from etcd_aws_cdk.settings.known_releases import is_exact

from .questions import PREFIX, RELEASE_SETTINGS, validate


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


def _settings_of(path: Path, cluster_name: str) -> dict[str, Any]:
    """Return a cluster's settings without validating them, because a mistake in another setting must not lose a pin."""
    # Importing the settings would slow down all commands.
    from etcd_aws_cdk.settings.clusters import CLUSTERS_KEY, read_entries  # noqa: PLC0415
    from etcd_aws_cdk.settings.model import SettingsError  # noqa: PLC0415

    from ...settings_file import read_context  # noqa: PLC0415

    try:
        context = read_context(path)
        entries = read_entries(context.pop(CLUSTERS_KEY)) if CLUSTERS_KEY in context else [{}]
    except SettingsError:
        return {}

    shared = {key.removeprefix(PREFIX): value for key, value in context.items() if key.startswith(PREFIX)}
    # Without a name, cdk.json has the default cluster, and etcd.json has the cluster on the command line.
    implied_name = validate({}).cluster_name if path.name == "cdk.json" else cluster_name
    for entry in entries:
        typed = {**shared, **entry}
        if str(typed.get("cluster_name") or implied_name).strip() == cluster_name:
            return typed
    return {}


def _pin(typed: Mapping[str, Any]) -> dict[str, Any]:
    """Return the pin even if it is invalid. The cluster may run that release, for example with checksums from -c."""
    pin = {name: typed[name] for name in RELEASE_SETTINGS if typed.get(name)}
    version = str(pin.get("etcd_version")).strip().strip("'\"").lower().removeprefix("v")  # it may be a JSON number

    is_recommended_minor = re.fullmatch(rf"{re.escape(RECOMMENDED)}(\.[0-9]+)?", version)
    is_pinned = is_exact(version) or "etcd_sha256" in pin
    if not is_recommended_minor or not is_pinned:
        return {}
    return pin | {"etcd_version": version}
