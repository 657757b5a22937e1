"""Simulates the year, and prints what happened."""

import argparse

from .calendar import SEED, simulate

parser = argparse.ArgumentParser(prog="python -m tests.infra.year", description=__doc__)
parser.add_argument("--seed", type=int, default=SEED, help="decides when each fault happens, and how slow AWS is")
print(simulate(seed=parser.parse_args().seed))  # noqa: T201
