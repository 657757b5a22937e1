"""Snapshot files and other backups on the operator's computer. This package does not call AWS."""
