"""The settings that are recommended for a new cluster. They are not the defaults, which never change.

``etcd-aws init`` writes them. The README and the examples spell them out, and a test compares them: an app that
imported them would have its cluster changed by an upgrade of this package.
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
"""In addition to ``NEW_CLUSTER``."""


def for_administrator(role: str) -> dict[str, Any]:
    """Return the settings that let an IAM role administer etcd and its backups."""
    return {"clients": [{"role": role, "user": "admin", "admin": True}], "backup_operator_role": role}


def as_context(*, production: bool = False) -> dict[str, str]:
    """Return ``NEW_CLUSTER``, and for production also ``PRODUCTION``, as they are passed to the CDK CLI."""
    settings = {**NEW_CLUSTER, **PRODUCTION} if production else NEW_CLUSTER
    return {f"etcd:{name}": str(value).lower() for name, value in settings.items()}
