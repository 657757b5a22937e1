"""During an upgrade or a rollback, the controllers of 0.5.0 and of today take turns with one record, in any stage."""

import itertools
import json
import shutil
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from etcd_aws_cluster.core.stored.record import ClusterRecord, LeaderMove
from etcd_aws_cluster.core.stored.stage import Saving, stage_of
from tests.builders import a_member, a_record, iid
from tests.promises import lifecycles
from tests.promises.comparison import run_with
from tests.support.releases import check_out

FORMING_WITH_FENCE = ["forming", "running", "resuming", "running"]
"""A final snapshot contains its write fence, so the cluster that starts from it has to disarm the fence."""
STAGES = {
    "stop_and_start": ["forming", "running", "saving for stop", "stopped", *FORMING_WITH_FENCE],
    "cancelled_stop": ["forming", "running", "saving for stop", "resuming", "running"],
    "restore": ["forming", "running", "saving for restore", "replacing", *FORMING_WITH_FENCE],
    "repair": ["forming", "running", "saving for repair", "running"],
    "total_loss": ["forming", "running", "lost", "saving for lost-cluster", "stopped", "forming", "running"],
}
PLAIN = a_record([a_member(1)])
WITH_LEADER_MOVE = replace(PLAIN, leader_moves=(LeaderMove(at=1, reason="LEADER_SLOW", instance=iid(1)),))


@pytest.fixture(scope="module")
def today():
    return lifecycles.histories()


@pytest.fixture(scope="module")
def release(today, tmp_path_factory):
    """What 0.5.0 stores, and each of today's values after 0.5.0 has rewritten it."""
    sources = tmp_path_factory.mktemp("release") / "sources"
    check_out("0.5.0", sources)
    parameters = [(name, text) for history in today.values() for name in history for text in history[name]]
    parameters.append(("record", WITH_LEADER_MOVE.to_json()))
    printed = run_with(sources, Path(lifecycles.__file__), json.dumps(parameters))
    shutil.rmtree(sources)

    output = json.loads(printed.splitlines()[-1])  # the lines before it are the functions' log
    texts = [text for _, text in parameters]
    return SimpleNamespace(histories=output["histories"], rewritten=dict(zip(texts, output["rewritten"], strict=True)))


def stages(records):
    """Return the stages that these versions of a record go through."""
    names = []
    for text in records:
        stage = stage_of(ClusterRecord.from_json(text))
        names.append(f"saving for {stage.purpose}" if isinstance(stage, Saving) else stage.name)
    return [name for name, _ in itertools.groupby(names)]


@pytest.mark.parametrize("lifecycle", STAGES)
def test_the_stage_of_a_released_record_is_read_correctly(release, lifecycle):
    records = release.histories[lifecycle]["record"]
    assert not any("saving_for" in text for text in records)
    assert stages(records) == STAGES[lifecycle]


@pytest.mark.parametrize("name", ["record", "last-snapshot"])
@pytest.mark.parametrize("lifecycle", STAGES)
def test_a_rewrite_of_a_released_value_loses_nothing_and_stores_no_guess(release, lifecycle, name):
    for text in release.histories[lifecycle][name]:
        assert lifecycles.rewrite(name, text) == text


@pytest.mark.parametrize("lifecycle", STAGES)
def test_each_attempt_at_a_final_snapshot_is_stored_with_its_purpose(today, lifecycle):
    records = today[lifecycle]["record"]
    assert stages(records) == STAGES[lifecycle]
    for document in map(json.loads, records):
        assert ("saving" in document) == ("saving_for" in document)


@pytest.mark.parametrize("name", ["record", "last-snapshot"])
@pytest.mark.parametrize("lifecycle", STAGES)
def test_the_release_reads_all_but_the_new_keys(today, release, lifecycle, name):
    for text in today[lifecycle][name]:
        expected = json.loads(text)
        expected.pop("saving_for", None)
        expected.pop("stopping_since", None)
        expected.pop("starts", None)
        expected.get("clocks", {}).pop("lingering", None)
        expected.pop("variants", None)
        expected.pop("unverified_key", None)
        assert json.loads(release.rewritten[text]) == expected


@pytest.mark.parametrize("lifecycle", STAGES)
def test_a_record_that_the_release_has_rewritten_keeps_its_stage(today, release, lifecycle):
    rewritten = [release.rewritten[text] for text in today[lifecycle]["record"]]
    assert stages(rewritten) == STAGES[lifecycle]


def test_the_release_reads_a_record_with_leader_moves(release):
    assert release.rewritten[WITH_LEADER_MOVE.to_json()] == PLAIN.to_json()
