"""Snapshots, other backups and settings files on the operator's computer. This package does not call AWS."""
