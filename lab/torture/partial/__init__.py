"""Partial failures: one in each seed, alone on a healthy cluster, so that the checks know which member is at fault."""
