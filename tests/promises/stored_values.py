"""Helpers for the tests that read what a release has stored."""

import json

from tests.fakes.fake_store import FakeStore


def store_with(name, value, written_at):
    """Return a store that has only this parameter."""
    store = FakeStore()
    store.parameters.now = written_at
    store.parameters[name] = value
    return store


def assert_keeps(rewritten, stored):
    """Check that the rewritten JSON has each key of the stored document. A later release may add keys."""
    document = json.loads(rewritten)
    assert {key: document.get(key) for key in stored} == stored
