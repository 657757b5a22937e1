"""How changes are grouped, and which keys can be restored."""

from etcd_aws_cluster.history.events import Change, Event, Kind, Value, batches, changed_keys, runs


def test_changes_of_one_kind_are_one_run_until_a_key_changes_twice() -> None:
    events = [
        Event(5, b"a", Kind.OVERWRITTEN),
        Event(7, b"b", Kind.OVERWRITTEN),
        Event(8, b"a", Kind.OVERWRITTEN),
        Event(9, b"a", Kind.DELETED),
        Event(9, b"b", Kind.DELETED),
        Event(10, b"c", Kind.CREATED),
        Event(10, b"d", Kind.DELETED),
    ]
    found = runs(events)
    assert [(run.first, run.last, list(run.keys)) for run in found] == [
        (5, 7, [b"a", b"b"]),
        (8, 8, [b"a"]),
        (9, 9, [b"a", b"b"]),
        (10, 10, [b"c", b"d"]),
    ]
    assert [found[-1].count(kind) for kind in Kind] == [1, 0, 1]


def test_only_changed_keys_without_a_lease_are_restored() -> None:
    assert changed_keys({b"same": 1, b"new": 2, b"gone": 3}, {b"same": 1, b"new": 5, b"later": 6}) == [b"gone", b"new"]
    right, wrong = Value(b"right", 2), Value(b"wrong", 5)
    assert Change(b"a", right, wrong).needs_restore
    assert Change(b"a", right, Value()).needs_restore
    assert Change(b"a", Value(b"", 2), Value()).needs_restore, "an empty value is a value"
    assert not Change(b"a", right, Value(b"right", 5)).needs_restore
    assert Change(b"a", Value(), Value(b"", 5)).needs_restore, "a newer key with an empty value"
    assert Change(b"a", right, Value(b"right", 5, 7)).differs, "it will expire"
    for lock in (Change(b"a", Value(b"right", 2, 7), Value()), Change(b"a", right, Value(b"wrong", 5, 7))):
        assert lock.has_lease
        assert not lock.needs_restore


def test_writes_are_split_into_batches_that_etcd_accepts() -> None:
    def sizes(*value_sizes, is_large_restore=False):
        changes = [Change(b"key", Value(b"x" * size, 1), Value()) for size in value_sizes]
        return [len(batch) for batch in batches(changes, is_large_restore=is_large_restore)]

    assert sizes(*[10] * 300) == [127, 127, 46]
    assert sizes(1_500_000, 500_000, 400_000, 300_000) == [1, 2, 1]
    assert sizes(500_000, 30_000, 30_000, 30_000, is_large_restore=True) == [1, 2, 1]
    assert sizes() == []
