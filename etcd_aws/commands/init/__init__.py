"""``etcd-aws init``: writes the recommended settings for a new cluster."""
