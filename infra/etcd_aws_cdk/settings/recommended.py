"""The settings that are recommended for a new cluster. They are not the defaults, which never change.

``etcd-aws init`` writes these settings. The README and the examples repeat the values instead of importing them, and a
test checks that they match. If an app imported them, upgrading this package would change its cluster.
"""

from collections.abc import Mapping
from typing import Any

ETCD_VERSION = "3.7"
NEW_CLUSTER: Mapping[str, str | bool] = {
    "etcd_version": ETCD_VERSION,
    "operating_system": "amazon-linux-2023-latest-kernel",
    "auth": True,
    "member_logs": True,
    "session_manager": True,
}
PRODUCTION: Mapping[str, bool] = {"continuous_backup": True, "deletion_protection": True}
"""The settings that a production cluster should have in addition to ``NEW_CLUSTER``."""
MEMBERSHIP_ONLY: Mapping[str, str | bool | int] = {"monitoring": False, "backup_interval_min": 0, "dns_zone_name": ""}
"""The settings with which the stack of an attached group only adds and removes members."""


def for_administrator(role: str) -> dict[str, Any]:
    """Return the settings that let an IAM role administer etcd and its backups."""
    return {"clients": [{"role": role, "user": "admin", "admin": True}], "backup_operator_role": role}


def as_context(*, production: bool = False) -> dict[str, str]:
    """Return the recommended settings as context values for the CDK CLI."""
    settings = {**NEW_CLUSTER, **PRODUCTION} if production else NEW_CLUSTER
    return {f"etcd:{name}": str(value).lower() for name, value in settings.items()}
