"""The search by counts finds what a plain search by listings finds. tests/contract/history has it with real etcd."""

import random
from base64 import b64decode, b64encode

import pytest

from etcd_aws_cluster.api.key_names import KeyPattern, readings, show
from etcd_aws_cluster.history import member_history
from etcd_aws_cluster.history.events import Event, Kind, events_between
from etcd_aws_cluster.history.keys import Keys
from etcd_aws_cluster.history.member_history import MemberHistory

LONG_KEY = b"a" * 400
KEYS = [b"a", b"a1", b"a2", b"b1", b"b2", LONG_KEY, LONG_KEY + b"2"]
PATTERNS = {
    "prefix": [KeyPattern(b"a")],
    "separate prefixes": [KeyPattern(b"a"), KeyPattern(b"b")],
    "overlapping prefixes": [KeyPattern(b"a"), KeyPattern(b"a1")],
    "exact key": [KeyPattern(b"a", is_exact=True)],
    "shortened key": readings(show(LONG_KEY)),
}


class RecordedEtcd:
    """Serves range requests from a list that has the listing of each revision."""

    def __init__(self, listings):
        self._listings = listings
        self.sent_keys = 0

    def call(self, _endpoint, _path, request, _timeout):
        newest_revision = len(self._listings) - 1
        listing = self._listings[int(request.get("revision", newest_revision))]
        start = b64decode(request["key"])
        end = b64decode(request.get("range_end", "")) or start + b"\0"
        kvs = [{"key": b64encode(key), "mod_revision": listing[key]} for key in sorted(listing) if start <= key < end]

        response = {"header": {"revision": newest_revision}, "count": len(kvs)}
        if not request.get("count_only"):
            response["kvs"] = kvs
            self.sent_keys += len(kvs)
        return response


def random_listings(dice):
    """Return a history in which keys are created, overwritten and deleted, sometimes several in one revision."""
    change_rate = dice.choice([0.03, 0.1, 0.6])
    listings = [{}, {}]
    for revision in range(2, 80):
        listing = dict(listings[-1])
        if dice.random() < change_rate:
            for key in dice.sample(KEYS, dice.choice([1, 1, 3])):
                if key in listing and dice.random() < 0.5:
                    del listing[key]
                else:
                    listing[key] = revision
        listings.append(listing)
    return listings


def search_by_listings(history, stop_revision, stride):
    """Bisect by comparing whole listings. Like the real search, this can miss a key that existed only briefly."""
    high = history.newest_revision
    while high > stop_revision:
        listing = history.list(high)
        last_write = max(listing.values(), default=0)
        low = max(stop_revision, high - stride, last_write - 1)

        middle = low + 1
        while history.list(low) != listing and high > low + 1:
            if history.list(middle) == listing:
                high = middle
            else:
                low = middle
            middle = (low + high) // 2

        yield events_between(history.list(low), listing, high), low
        high = low


@pytest.mark.parametrize("patterns", PATTERNS.values(), ids=PATTERNS)
def test_counting_finds_the_same_events_as_comparing_listings(patterns, monkeypatch):
    found_kinds = set()
    for seed in range(60):
        dice = random.Random(seed)  # noqa: S311 - no secret
        history = MemberHistory(Keys(RecordedEtcd(random_listings(dice)), "member"), patterns)
        stop_revision = dice.randrange(1, 30)
        stride = dice.choice([7, 30, 10_000])
        monkeypatch.setattr(member_history, "_STRIDE", stride)

        steps = list(history.events_from_listings(stop_revision, history.newest_revision))

        assert steps == list(search_by_listings(history, stop_revision, stride)), f"seed {seed}"
        found_kinds |= {event.kind for events, _ in steps for event in events}
    assert found_kinds == set(Kind)


def test_the_keys_of_a_mass_deletion_are_listed_only_once():
    deleted_at = 30_000
    listing = {b"a%02d" % number: 1 for number in range(50)}
    etcd = RecordedEtcd([listing] * deleted_at + [{}] * 1500)
    history = MemberHistory(Keys(etcd, "member"), [KeyPattern(b"a")])

    steps = history.events_from_listings(1, history.newest_revision)
    found_events = [event for events, _ in steps for event in events]

    assert found_events == [Event(deleted_at, key, Kind.DELETED) for key in listing]
    assert etcd.sent_keys == len(listing)
