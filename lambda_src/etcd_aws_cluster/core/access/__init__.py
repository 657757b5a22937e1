"""Who may use the cluster: etcd's users and tokens, and the trust policy of the members' role."""
