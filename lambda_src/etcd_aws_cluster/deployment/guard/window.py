"""The additional check for image updates in a maintenance window (docs/patching.md)."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from ...core.model import MemberStatus


def is_image_update(new: Mapping[str, Any], old: Mapping[str, Any]) -> bool:
    """Whether the update changes nothing but the machine image, as the maintenance window's updates do."""
    changed = {name for name in {*new, *old} if new.get(name) != old.get(name)}
    return changed == {"Image", "LaunchTemplate"}  # each image has its own launch template


def window_problems(size: int, voters: Sequence[MemberStatus], is_rollback: Callable[[], bool]) -> Iterator[str]:
    """Refuse a new image unless the cluster is running and healthy, because this update runs unattended.

    A rollback passes. ``voters`` is empty unless the record shows an existing cluster.
    """
    healthy = [voter for voter in voters if voter.is_linearizable and not voter.alarms]
    if len(healthy) >= size or is_rollback():
        return

    if voters:
        reason = f"only {len(healthy)} of {size} members are healthy and have no alarm"
    else:
        reason = "the cluster is stopped"
    yield f"The image is not updated, because {reason}. The next maintenance window tries again."
