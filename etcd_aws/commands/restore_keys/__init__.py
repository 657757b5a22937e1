"""``etcd-aws restore-keys``: restores keys that were deleted or overwritten by mistake."""
