"""Which releases of etcd have bugs that the controller can trigger."""

from __future__ import annotations

import pytest

from etcd_aws_cluster.core.facts.releases import (
    SAFE_SINCE,
    can_corrupt_data,
    defragmentation_warning,
)


@pytest.mark.parametrize(("affected", "fixed"), [("3.5.36", "3.5.37"), ("3.6.17", "3.6.18"), ("3.7.4", "3.7.5")])
def test_a_release_that_does_not_sync_a_defragmentation_gets_a_warning_but_is_not_refused(affected, fixed):
    assert f"fixed in {fixed}" in defragmentation_warning(affected)
    assert defragmentation_warning(fixed) is None
    assert not can_corrupt_data(affected)


def test_the_first_safe_patch_release_is_safe_and_the_one_before_is_not() -> None:
    for minor, patch in SAFE_SINCE.items():
        name = ".".join(map(str, minor))
        assert (can_corrupt_data(f"{name}.{patch - 1}"), can_corrupt_data(f"{name}.{patch}")) == (True, False)
