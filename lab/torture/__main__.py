"""``make torture``: ``python -m lab.torture``."""

import argparse
import json
import sys
import time
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from lab.torture import pool, report
from lab.torture.commands.ground import CommandGround
from lab.torture.commands.plan import Plan
from lab.torture.ground import Ground
from lab.torture.schedule import Schedule

if TYPE_CHECKING:
    from collections.abc import Sequence


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the seeds. Return 1 if any of them failed."""
    options = _parser().parse_args(arguments)
    if options.show is not None:
        print(Plan.of(options.show) if options.commands else Schedule.of(options.show), end="")
        return 0
    seeds = options.only or range(options.first, options.first + options.seeds)
    ground = CommandGround if options.commands else Ground
    make_ground = partial(ground, keep_all=options.keep, bad_habits=not options.no_habits)
    began, results = time.monotonic(), []
    for result in pool.run(list(seeds), options.labs, make_ground):
        results.append(result)
        print(report.line(result), flush=True)
        if options.out:
            with options.out.open("a", encoding="utf-8") as out:
                out.write(json.dumps(asdict(result)) + "\n")
    print(f"\n{report.total(results)}; {(time.monotonic() - began) / 60:.1f} minutes")
    return int(any(not result.passed for result in results))


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m lab.torture", description="Breaks real clusters at random.")
    parser.add_argument("--commands", action="store_true", help="run random etcd-aws commands in place of faults")
    parser.add_argument("--seeds", type=int, default=20, metavar="N", help="how many seeds to run (default: 20)")
    parser.add_argument("--first", type=int, default=1, metavar="SEED", help="the first seed (default: 1)")
    parser.add_argument("--only", type=int, action="append", metavar="SEED", help="run only this seed (repeatable)")
    parser.add_argument("--labs", type=int, default=2, metavar="N", help="how many labs at once (default: 2)")
    parser.add_argument("--no-habits", action="store_true", help="let AWS be prompt and reliable, except for faults")
    parser.add_argument("--keep", action="store_true", help="keep the logs of seeds that passed, too")
    parser.add_argument("--out", type=Path, metavar="FILE", help="add one JSON line a seed to this file")
    parser.add_argument("--show", type=int, metavar="SEED", help="print a seed's schedule, and do nothing")
    return parser


if __name__ == "__main__":
    sys.exit(main())
