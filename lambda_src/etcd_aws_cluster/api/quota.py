"""How to raise etcd's quota, in the same words from the command and from the repair function."""

RAISE_QUOTA = (
    "raise etcd:quota_mib, and deploy. In an attached group, that setting reaches no host, so first raise etcd's "
    "--quota-backend-bytes in the launch template and replace the instances"
)
