"""A worker of a torture run."""

import queue
from contextlib import nullcontext
from types import SimpleNamespace

from lab.paths import LabError
from lab.torture import ground, pool


def test_a_seed_that_ends_with_an_exception_keeps_its_logs(tmp_path, monkeypatch):
    monkeypatch.setattr(ground, "FOLDER", tmp_path)
    monkeypatch.setattr(pool.processes, "dies_with_parent", lambda: None)
    instance = tmp_path / "lab-0/instances/i-1"
    instance.mkdir(parents=True)
    (instance / "etcd.log").write_text("a line of etcd")

    def fail(_seed):
        raise LabError("the deployment failed")

    seeds = queue.Queue()
    seeds.put(7)
    seeds.put(None)
    results = queue.Queue()

    pool._work(0, seeds, results, lambda _: nullcontext(SimpleNamespace(run_seed=fail)))

    _, result = results.get_nowait()
    assert result.problems == ["runner: LabError: the deployment failed"]
    kept = tmp_path / "failed/aborted-7"
    assert "the deployment failed" in (kept / "traceback.txt").read_text()
    assert (kept / "i-1/etcd.log").read_text() == "a line of etcd"
