"""How long the repair of a corrupt leader blocks writes (docs/contributing/benchmarks.md)."""

import argparse
import tempfile
import time
import uuid
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Final

from benchmarks.by_hand import ByHand
from benchmarks.deployed import Deployed
from benchmarks.results import BY_HAND, OURS, Results
from lab import Lab
from lab.clients import Clients
from lab.paths import LabError
from lab.threads import in_background
from tests.support.damage import DamagedCluster
from tests.support.lab_harness import SETTLE_S

_ROW: Final = "writes are blocked, s"
_ADDED: Final = "difference"
_RATIO: Final = "ratio"
_HEALTHY_S: Final = 6.0
"""etcd refuses to remove a member for 5 s after a peer has connected."""


def main() -> None:
    """Repair both clusters in turns, and print the table."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.repair", description=__doc__)
    parser.add_argument("--rounds", type=int, default=5, help="how often to measure (default: 5)")
    rounds = parser.parse_args().rounds

    results = Results(OURS, BY_HAND, _ADDED, _RATIO)
    with ExitStack() as running:
        folder = Path(running.enter_context(tempfile.TemporaryDirectory(prefix="bench-")))
        lab = running.enter_context(Lab(folder / "lab"))
        stack = Deployed(lab)
        stack.deploy()
        running.enter_context(in_background(stack.run_controller_each_minute))
        hand = running.enter_context(ByHand(folder / "by-hand", Path(lab.state.etcd)))

        for _ in range(rounds):
            ours_s = _measure_controller(lab, stack)
            hand.form()
            by_hand_s = _blocked_s(hand, hand.repair_leader)
            results.add(_ROW, OURS, ours_s)
            results.add(_ROW, BY_HAND, by_hand_s)
            results.add(_ROW, _ADDED, ours_s - by_hand_s)
            results.add(_ROW, _RATIO, ours_s / by_hand_s)
    print(results.table())


def _measure_controller(lab: Lab, stack: Deployed) -> float:
    """Corrupt the leader, and return for how long its repair blocks writes. Afterwards the cluster is whole again."""
    cluster = DamagedCluster(lab)
    value = str(uuid.uuid4())
    lab.etcdctl.run("put", "/damaged", value)
    cluster.prove_same_data()
    stack.settle()
    leader = stack.member(leader=True)
    cluster.change_value(leader, value)

    with cluster.without_replacements():
        blocked_s = _blocked_s(stack, partial(_let_controller_repair, lab))

    lab.wait_for(lambda: leader not in lab.instances() and cluster.is_settled(4), SETTLE_S, "the replacement")
    lab.scale(3)
    cluster.settle(3)
    return blocked_s


def _let_controller_repair(lab: Lab) -> None:
    """Add an instance. The controller compares the checksums first, and the instance joins only after the repair."""
    lab.scale(4)
    lab.wait_in_service(4, SETTLE_S)


def _blocked_s(cluster: Deployed | ByHand, repair: Callable[[], None]) -> float:
    """Return the longest pause between two acknowledged writes during a repair."""
    with Clients(cluster.urls, cluster.tls, writers=1, pause_s=0.05) as clients:
        time.sleep(_HEALTHY_S)
        began = time.monotonic()
        repair()
        time.sleep(_HEALTHY_S)
    if problems := clients.problems():
        raise LabError("; ".join(problems))
    return clients.history.longest_gap_s(since=began)


if __name__ == "__main__":
    main()
