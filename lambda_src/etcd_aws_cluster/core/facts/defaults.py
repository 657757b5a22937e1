"""Keeps a default from changing a deployed cluster's minor version of etcd or its authentication (decision 0026).

The guard's property ``Defaults`` has the values of the protected settings that are not set. Both the guard and
``etcd-aws template`` compare them with the deployed values.
"""

from collections.abc import Mapping
from typing import Any

from .releases import is_newer, minor_of

MANUAL_AUTH = "manual"
"""The value of ``etcd:auth`` with which the stack neither enables nor disables authentication."""


def defaults_of(properties: Mapping[str, Any]) -> Mapping[str, str]:
    """Return the values that defaults have supplied in the guard's properties, by setting."""
    defaults: Mapping[str, str] = properties.get("Defaults", {})
    return defaults


def protected_values(properties: Mapping[str, Any]) -> dict[str, str]:
    """Return the values of both protected settings in the guard's properties, whether they are set or not."""
    return {
        "etcd_version": properties["Settings"]["etcd_version"],
        "auth": properties.get("Users", {}).get("Auth", MANUAL_AUTH),
        **defaults_of(properties),
    }


def changed_defaults_problem(defaults: Mapping[str, str], deployed: Mapping[str, str]) -> str | None:
    """Return the reason to refuse these defaults for a cluster with the deployed values, or None."""
    changed = [name for name in defaults if not _keeps(name, defaults[name], deployed[name])]
    if not changed:
        return None

    changes = " and ".join(f"etcd:{name} from {deployed[name]} to {defaults[name]}" for name in changed)
    lines = ", ".join(f'"etcd:{name}": "{deployed[name]}"' for name in changed)
    arguments = ", ".join(f'{name}="{deployed[name]}"' for name in changed)
    message = (
        f"a default would change {changes}. To keep the cluster as it is, add {lines} to its settings "
        f"(in EtcdCluster: {arguments}), and deploy again. To make the change, see docs/settings.md#defaults."
    )
    if "auth" in changed:
        message += " Unless authentication is enabled, every client can read and write all keys."
    return message


def _keeps(name: str, default: str, deployed: str) -> bool:
    """Whether a default equals the deployed value, or is a newer patch of the deployed minor version."""
    if name == "etcd_version":
        return minor_of(default) == minor_of(deployed) and not is_newer(deployed, default)
    return default == deployed
