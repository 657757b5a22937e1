"""What AWS, etcd and the settings say, as types, and the arithmetic on them."""
