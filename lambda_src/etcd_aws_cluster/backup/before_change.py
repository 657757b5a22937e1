"""The custom resource that takes a snapshot before etcd or the image changes, and before the stack is deleted."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, cast

from ..api.payloads import Snapshot, TakenSnapshot
from ..aws.custom_resource import respond_to
from ..core.errors import ClusterError
from ..core.facts.releases import is_newer
from ..runtime.telemetry import logger

if TYPE_CHECKING:
    from ..runtime.settings import FunctionSettings
    from .inspection import Findings

_MAX_OUTPUT_CHARS = 500


@dataclass(kw_only=True)
class BeforeChange:
    """Handles one CloudFormation request.

    The request fails in only these cases, so deletions, first deployments and rollbacks always pass:

    - etcd is upgraded, and no snapshot can be taken or the new etcd cannot serve the snapshot.
    - A cluster with a maintenance window gets a new image, and no snapshot can be taken.

    Attributes:
        versions: Returns the etcd versions of the members that respond, or None if the function cannot reach any.
        inspect: Starts etcd on a snapshot. CloudFormation has already given the function the new version.
        is_older_template: Whether the first launch template was created before the second.
        is_rolling_back: Returns whether the stack is rolling back, or None if that is unknown.
        upgrade_test: The result of starting the new etcd on the snapshot, for the stack's output.
    """

    settings: FunctionSettings
    versions: Callable[[], Sequence[str] | None]
    take: Callable[[], TakenSnapshot]
    inspect: Callable[[Snapshot], Findings]
    is_older_template: Callable[[str, str], bool]
    is_rolling_back: Callable[[], bool | None]
    upgrade_test: str = "none"

    def respond(self, event: Mapping[str, Any]) -> None:
        """Take a snapshot if this type of request needs one, and report success or failure to CloudFormation."""
        failure = (
            "No snapshot could be taken before the upgrade of etcd or the machine image, so no member is upgraded."
        )
        remedy = f"Deploy again when `etcd-aws backup {self.settings.cluster_name}` works."
        respond_to(
            event,
            lambda: self._problem(event),
            on_error=f"{failure} {remedy}",
            attributes=lambda: {"UpgradeTest": self.upgrade_test},
        )

    def _problem(self, event: Mapping[str, Any]) -> str | None:
        """Take the snapshot, and test an upgrade on it. Return why the deployment must fail, or None."""
        properties = event["ResourceProperties"]
        request_types_with_snapshot = properties["On"]
        if event["RequestType"] not in request_types_with_snapshot:
            return None

        # An attached group, which the stack did not create, installs its own etcd.
        raises_version = not self.settings.group_is_attached and _raises_etcd_version(event)
        # The rollback of a downgrade raises the version too. If the stack's status is unknown, the members show that.
        is_rollback = self.is_rolling_back() if raises_version else None
        is_upgrade = raises_version and not is_rollback
        try:
            if is_upgrade:
                is_upgrade = self._upgrades_members(properties["etcd_version"], is_rollback=is_rollback)
            snapshot = self.take()
        except Exception:
            # Only upgrades and patches fail without a snapshot, so that a deletion or a rollback is never blocked.
            if is_upgrade or self._is_patch(properties, event.get("OldResourceProperties", {})):
                raise
            logger.exception("no snapshot could be taken, and the change to the stack continues without one")
            return None

        if not is_upgrade:
            return None
        return self._test_new_etcd(properties["etcd_version"], cast("Snapshot", snapshot))

    def _upgrades_members(self, new_version: str, *, is_rollback: bool | None) -> bool:
        """Whether a request that raises the version upgrades running members."""
        running_versions = self.versions()
        if running_versions is None:  # the members may be healthy, so only CloudFormation can rule out a rollback
            return is_rollback is False
        return _all_run_older_etcd(running_versions, new_version)

    def _is_patch(self, new: Mapping[str, Any], old: Mapping[str, Any]) -> bool:
        """Whether the update gives a new machine image to a cluster with a maintenance window, and is no rollback."""
        # The property "template" names the launch template. The stack sets it only if there is a maintenance window.
        has_window = "template" in new and "template" in old
        if not has_window or new["image"] == old["image"]:
            return False
        is_rollback = self.is_older_template(new["template"], old["template"])
        return not is_rollback

    def _test_new_etcd(self, version: str, snapshot: Snapshot) -> str | None:
        """Start the new etcd on a snapshot. Return why it failed, or None if it passed or the test was skipped.

        Unless it failed, the result is stored in ``upgrade_test``, which becomes an output of the stack.
        """
        try:
            findings = self.inspect(snapshot)
        except (ClusterError, OSError) as error:  # not the new etcd's fault
            self.upgrade_test = f"skipped: {error}"[:_MAX_OUTPUT_CHARS]
            return None

        if findings.problem:
            return (
                f"etcd {version} failed its test on a new snapshot of this cluster, so no member is upgraded: "
                f"{findings.problem}. See docs/patching.md#upgrade-etcd."
            )

        if findings.skipped:
            self.upgrade_test = f"skipped: {' '.join(findings.skipped)}"[:_MAX_OUTPUT_CHARS]
        else:
            self.upgrade_test = f"passed: the new etcd started on a snapshot with {findings.keys} keys"
        return None


def _raises_etcd_version(event: Mapping[str, Any]) -> bool:
    """Whether the request changes etcd to a newer version. The rollback of an upgrade does not."""
    if event["RequestType"] != "Update":
        return False
    return is_newer(event["ResourceProperties"]["etcd_version"], event["OldResourceProperties"]["etcd_version"])


def _all_run_older_etcd(running_versions: Sequence[str], new_version: str) -> bool:
    """Whether at least one member responds, and all that respond run an etcd older than the new version.

    This tells an upgrade (True) from the rollback of a failed downgrade (False), which also raises the version. In such
    a rollback, some members still run the newer etcd. A stopped or lost cluster has no member to upgrade.
    """
    return bool(running_versions) and all(is_newer(new_version, version) for version in running_versions)
