"""Finds the file with a cluster's settings."""

import os
from pathlib import Path

from etcd_aws_cdk.settings.model import SettingsError

from ...client.clone import default_settings_path, is_clone
from ...errors import CommandError
from ...settings_file import clusters_as_typed, read_context

_CDK_JSON = Path("cdk.json")


def find_file(cluster: str, settings_path: Path | None) -> Path:
    """Return the file to edit. ``settings_path`` is the value of ``--settings``.

    Raises:
        CommandError: There is no such file, or two files have the cluster.
    """
    path = settings_path or default_settings_path()
    if not os.path.lexists(path):
        raise CommandError(
            f"There is no file {path}. Run this command in the folder from which you deploy, or name the settings "
            "file with --settings. For the construct, see docs/construct.md#keep-the-settings-in-your-own-repository"
        )

    has_two_files = settings_path is None and path != _CDK_JSON and is_clone()
    if has_two_files and _has_cluster(path, cluster) and _has_cluster(_CDK_JSON, cluster):
        raise CommandError(
            f"Both {path} and {_CDK_JSON} have the cluster {cluster}. Name the file that you deploy with --settings"
        )
    return path


def _has_cluster(path: Path, cluster: str) -> bool:
    try:
        return cluster in clusters_as_typed(read_context(path), path, cluster)
    except SettingsError as error:
        raise CommandError(f"{path}: {error}") from error
