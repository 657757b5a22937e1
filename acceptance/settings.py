"""The settings with which the acceptance test deploys its clusters, as CDK context."""

from acceptance.names import CLIENT_ROLE, CLIENT_USER, CLUSTER, EXAMPLE_USER, OPERATOR_ROLE
from etcd_aws_cdk.settings.etcd_versions import RECOMMENDED

SIZE = 3
LARGER_SIZE = 5

FIXED_SETTINGS = {
    "etcd:cluster_name": CLUSTER,
    "etcd:size": str(SIZE),
    "etcd:auth": "true",
    "etcd:etcd_http_port": "0",  # the client function sends JSON to the client port
    "etcd:backup_operator_role": OPERATOR_ROLE,
}
"""The steps depend on these settings, so ``-c`` cannot override them."""

NONEXISTENT_ETCD = {"etcd:etcd_version": f"{RECOMMENDED}.99", "etcd:etcd_sha256": "0" * 64}

RETENTION = "etcd:backup_retention_days"
DEFAULT_RETENTION_DAYS = 35
LONGER_RETENTION_DAYS = 400

UNDELIVERABLE_EMAIL = {"etcd:alarm_email": "nobody@example.com"}
"""Makes the stack create its own topic. The domain is reserved for examples (RFC 2606), so nobody gets mail."""

SEPARATE_VOLUME = {"etcd:data_volume": "ebs"}
"""Only AWS can show what a new encrypted volume contains, and whether a host recognizes it as empty."""

CLIENTS = (
    {"role": CLIENT_ROLE, "user": CLIENT_USER, "write": ["acceptance/"], "password": True, "secret": True},
    {"user": EXAMPLE_USER, "write": ["/shop/"], "secret": True},
)
"""The entries of ``etcd:clients`` for the two functions in the client stack."""
