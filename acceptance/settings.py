"""The folders, settings and timeouts of the acceptance test."""

from __future__ import annotations

from pathlib import Path

from acceptance.names import CLIENT_ROLE, EXAMPLE_USER, NAME, OPERATOR_ROLE, USER
from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED
from etcd_aws_cluster.api.names import parameter_prefix

ROOT = Path(__file__).parents[1]
FOLDER = ROOT / "build" / "acceptance"
CLONE = FOLDER / "clone"
"""It stands in for a user's clone, so that the settings in this clone's cdk.json stay as they are."""
SIZE, LARGER = 3, 5
BROKEN = {"etcd:etcd_version": f"{RECOMMENDED}.99", "etcd:etcd_sha256": "0" * 64}
"""A release that does not exist."""
SEPARATE_VOLUME = {"etcd:data_volume": "ebs"}
"""Only AWS can show what a new encrypted volume holds, and whether a host takes it for empty."""
FIRST_LOG_LINE = "downloading s3://"
"""What a new host logs when it fetches the agent, before etcd starts."""
IMAGE = f"{parameter_prefix(NAME)}/image"
"""It stands in for AWS's parameter with the newest image, which nobody else can change."""
FIXED = {
    "etcd:cluster_name": NAME,
    "etcd:size": str(SIZE),
    "etcd:auth": "true",
    "etcd:backup_operator_role": OPERATOR_ROLE,
}
CLIENT = {"role": CLIENT_ROLE, "user": USER, "write": ["acceptance/"], "password": True, "secret": True}
EXAMPLE_CLIENT = {"user": EXAMPLE_USER, "write": ["/shop/"], "secret": True}
POLL_S, PATIENCE_S, COMMAND_S, SCHEDULE_S, FIRST_EVALUATION_S = 5, 1800, 3600, 10, 300
QUIET_S = 20
"""The controller counts as idle after this time without a log event."""
EVENT_S = 120
"""An event must start the controller within this time."""
EXAMPLE_S = 180
"""The example's function must succeed within this time."""
CONSOLE_LINES = 30
"""How much of an instance's console output the report shows."""
LATER = "acceptance/later"
"""A key that is written after a snapshot, so it is gone when that is restored."""

CLEAN_UP_HINT = "To delete what is left, run: make acceptance ARGS=--clean-up"
