"""Renders user data, and reads the files in it."""

from etcd_aws_cdk.settings.rules import read_settings
from etcd_aws_cdk.user_data import render_user_data
from tests.support.host_kinds import DEPLOY_TIME_VALUES, SCHEMES, read_files, settings_of


def rendered(system: str, volume: str = "root", scheme: str = "http") -> str:
    """Return the user data for one kind of host."""
    return render_user_data(settings_of(system, volume, scheme), architecture="arm64", unknown=DEPLOY_TIME_VALUES)


def variables(system: str, file_name: str, scheme: str = "http", **context: object) -> dict[str, str]:
    """Return the variables in one of a host's environment files. With ``context``, ``system`` is ignored."""
    settings = read_settings(SCHEMES[scheme] | context) if context else settings_of(system, "root", scheme)
    files = read_files(render_user_data(settings, architecture="arm64", unknown=DEPLOY_TIME_VALUES))
    lines = files[f"/etc/etcd-aws-cluster/{file_name}.env"].text.splitlines()
    return dict(line.split("=", 1) for line in lines)
