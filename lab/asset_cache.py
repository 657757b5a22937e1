"""Shares CDK's assets between labs, because bundling and zipping take longer than the rest of a synthesis."""

import os
import shutil
import threading
from pathlib import Path

from lab.paths import CACHE, ROOT
from lab.setup import BUNDLED, fingerprint


class AssetCache:
    """The bundles and zip files that earlier syntheses and deployments have built from a checkout's current files."""

    def __init__(self, sources: Path = ROOT) -> None:
        self._folder = CACHE / "lab-build" / f"assets-{fingerprint(*BUNDLED, sources=sources)}"

    def exists(self) -> bool:
        """Whether any assets have been saved."""
        return self._folder.exists()

    def link_into(self, assembly: Path) -> None:
        """Put the saved assets into a cloud assembly's folder, so that CDK does not build them again."""
        _link_assets(self._folder, assembly)

    def save_from(self, assembly: Path) -> None:
        """Save the new assets of a cloud assembly."""
        _link_assets(assembly, self._folder)


def _link_assets(source: Path, target: Path) -> None:
    for asset in [*source.glob("asset.*"), *source.glob(".cache/*.zip")]:
        destination = target / asset.relative_to(source)
        if not destination.exists():
            _link_atomically(asset, destination)


def _link_atomically(asset: Path, destination: Path) -> None:
    """Hard-link a file or all files of a folder, so that no other process sees an incomplete asset."""
    destination.parent.mkdir(parents=True, exist_ok=True)
    hidden = destination.with_name(f".{destination.name}.{os.getpid()}.{threading.get_ident()}")
    if asset.is_dir():
        shutil.copytree(asset, hidden, copy_function=os.link)
    else:
        os.link(asset, hidden)

    try:
        hidden.rename(destination)
    except OSError:  # another process has linked the same asset first
        shutil.rmtree(hidden, ignore_errors=True)
