"""A year of a cluster that nobody looks after, in simulated time. ``python -m tests.infra.year`` prints it."""
