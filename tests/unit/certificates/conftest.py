"""Fixtures of the signer's tests."""

import pytest

from tests.unit.certificates.signer_harness import SHOP, SignerHarness


@pytest.fixture
def signing(monkeypatch):
    signing = SignerHarness(monkeypatch)
    signing.declare(SHOP)
    assert signing.certificate() == ("CN=shop,O=orders", 48)
    return signing
