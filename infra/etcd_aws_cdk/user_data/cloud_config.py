"""The cloud-config format, for Amazon Linux and Ubuntu.

cloud-init applies it once, at the first boot. The systemd units do what every boot needs:
https://cloudinit.readthedocs.io/en/latest/reference/modules.html
"""

import json
from collections.abc import Sequence
from textwrap import indent

from .compression import gzip_base64
from .host_files import HostFile


def render_cloud_config(files: Sequence[HostFile], *, compress_programs: bool = False) -> str:
    """Return a cloud-config that writes the files and starts the units.

    Only programs can be compressed, because the deployment must be able to replace the placeholders in other files.
    """
    started_units = [file.unit for file in files if file.is_started]
    commands = [
        ["systemctl", "daemon-reload"],
        # journald has started before its configuration was written. Running services keep their log streams.
        ["systemctl", "restart", "systemd-journald"],
        # With --no-block the boot does not wait for etcd, which starts only once the controller has added the member.
        ["systemctl", "enable", "--now", "--no-block", *started_units],
    ]

    file_entries = "".join(_file_entry(file, compress=compress_programs and file.is_program) for file in files)
    command_entries = "".join(f"- {json.dumps(command)}\n" for command in commands)
    return f"#cloud-config\nwrite_files:\n{file_entries}runcmd:\n{command_entries}"


def _file_entry(file: HostFile, *, compress: bool) -> str:
    """Return the YAML list item for a file in ``write_files``."""
    permissions = "0755" if file.is_program else "0644"
    header = f"- path: {file.path}\n  permissions: '{permissions}'\n"
    if compress:
        return f"{header}  encoding: gz+b64\n  content: {gzip_base64(file.text)}\n"
    content = indent(file.text, "    ")
    return f"{header}  content: |\n{content}"
