"""The history of keys, read from a member, from the stored changes and from snapshots."""
