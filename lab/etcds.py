"""The etcd binaries of a lab. Each host and each function runs the release that its stack names."""

from contextlib import suppress
from typing import TYPE_CHECKING, Final

from etcd_aws_cdk.settings.clusters import clusters_from_context
from etcd_aws_cdk.settings.model import SettingsError
from etcd_aws_cluster.core.facts.defaults import MANUAL_AUTH
from lab.paths import LabError
from tools import etcd as fetcher

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

ANY_RELEASE: Final = "any"


class Etcds:
    """A folder with a link to a binary for each release, which the lab's other processes read."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def add(self, release: str, binary: Path) -> None:
        """Let this binary stand for a release, or with ``ANY_RELEASE`` for all that have no binary of their own."""
        self.folder.mkdir(parents=True, exist_ok=True)
        (self.folder / release).unlink(missing_ok=True)
        (self.folder / release).symlink_to(binary.resolve())

    def fetch(self, context: Mapping[str, str]) -> None:
        """Get the releases that these settings deploy. Invalid settings are left for the app to refuse.

        Raises:
            LabError: one cannot be downloaded or built here.
        """
        with suppress(SettingsError):
            # The settings may be for an earlier release, whose default for auth accepts any etcd.
            for cluster in clusters_from_context({**context, "etcd:auth": MANUAL_AUTH}):
                if not cluster.attach and self.find(cluster.etcd_version) is None:
                    try:
                        self.add(cluster.etcd_version, fetcher.etcd(cluster.etcd_version) / "etcd")
                    except fetcher.NotAtHandError as error:
                        raise LabError(f"etcd:etcd_version: {error}") from error

    def find(self, release: str) -> Path | None:
        """Return the binary of a release; None if the lab has none."""
        places = (self.folder / release, self.folder / ANY_RELEASE, fetcher.FOLDER / release / "etcd")
        return next((each.resolve() for each in places if each.exists()), None)
