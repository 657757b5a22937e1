"""Refuses a deployment in which a default would change the cluster (decision 0026). This module is pure.

The previous properties may belong to a deployment that was refused and not rolled back. So a default counts as deployed
only if the stack has a parameter for it. CloudFormation writes that parameter after the guard has accepted the default,
and deletes it only when a deployment without the default can no longer roll back.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from ...core.facts.defaults import MANUAL_AUTH, changed_defaults_problem, defaults_of, protected_values
from ...core.facts.releases import minor_of
from .auth import UserSettings
from .properties import Deployment

_HOW_TO_SET = {
    "etcd_version": "etcd:etcd_version to the release that etcd-aws status shows",
    "auth": f"etcd:auth to true if the stack has enabled authentication, and otherwise to {MANUAL_AUTH}",
}


def defaults_problems(
    defaults: Mapping[str, str],
    previous: Mapping[str, Any],
    accepted: Mapping[str, str],
    is_rollback: Callable[[], bool],
) -> Iterator[str]:
    """Yield the reason to refuse a deployment's defaults.

    Args:
        defaults: The values of the protected settings that the deployment does not set.
        previous: The guard's previous properties.
        accepted: The defaults that have a parameter.
        is_rollback: Returns whether the deployment may be a rollback, although the stack's status is unknown.
    """
    unknown = [name for name in defaults if name in defaults_of(previous) and name not in accepted]
    if unknown:
        yield (
            "The cluster is unchanged, because a default might change it. An earlier deployment was refused without a "
            "rollback, or the stack's parameters were deleted. Add the settings that the first refusal has printed, or "
            f"set {', and '.join(_HOW_TO_SET[name] for name in unknown)} (docs/settings.md#defaults)."
        )
        return

    deployed = protected_values(previous) | dict(accepted)
    version = defaults.get("etcd_version", deployed["etcd_version"])
    is_other_patch = version != deployed["etcd_version"] and minor_of(version) == minor_of(deployed["etcd_version"])
    if is_other_patch and is_rollback():  # the failed deployment has already written its newer patch to the parameter
        deployed["etcd_version"] = version

    if problem := changed_defaults_problem(defaults, deployed):
        yield f"The cluster is unchanged, because {problem}"


def with_actual_auth(
    previous: Deployment,
    properties: Mapping[str, Any],
    accepted: Mapping[str, str],
    proposed: Deployment,
    *,
    may_return_to_default: bool,
) -> Deployment:
    """Return the previous deployment, corrected by the parameter of the default for ``auth``.

    Args:
        properties: The previous deployment's properties.
        may_return_to_default: Whether the proposed deployment has the default, and may be a rollback.
    """
    users = previous.users
    if "auth" in defaults_of(properties) and "auth" not in accepted:
        # The default may never have reached the cluster. Nor may its users, which enabling authentication needs.
        users = UserSettings() if proposed.users.auth == "true" else users._replace(auth="")
    elif "auth" in accepted and may_return_to_default:  # the stack has had it all along, so nothing is enabled
        users = users._replace(auth="true")
    return replace(previous, users=users)
