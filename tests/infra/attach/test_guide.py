"""The order of the steps in docs/attach.md, and its commands that need no lab."""

import base64
import gzip
import re
import subprocess

import pytest

from tests.support import attach_guide

USER_DATA = b"#!/bin/sh\ndocker run monsantoco/etcd-aws-cluster\n"


def test_the_steps_lead_to_the_rolling_updates_before_their_first_command():
    """Installed commands print the anchor of the steps, and ``explain`` shows only that section."""
    _, steps = attach_guide.GUIDE.split("### Steps\n")
    before_first_command, _, _ = steps.partition("```")
    assert "(#if-a-template-manages-the-group)" in before_first_command

    _, section = attach_guide.GUIDE.split("### If a template manages the group\n")
    table = "".join(re.findall(r"^\|.*", section.partition("\n#")[0], re.MULTILINE))
    assert "`UpdatePolicy`" in table
    assert "`instance_refresh`" in table


def test_no_command_changes_the_instances_before_the_hooks_are_deployed():
    commands = "".join(attach_guide.blocks("Steps", "sh"))
    before_hooks, _ = commands.split("cdk deploy")
    assert not re.search("launch-template|refresh|--agent-lines", before_hooks)


@pytest.mark.parametrize("user_data", [USER_DATA, gzip.compress(USER_DATA)], ids=["plain", "compressed"])
def test_the_download_writes_text_that_can_be_edited(user_data, tmp_path):
    _aws_command, _, decoding = attach_guide.DOWNLOAD_USER_DATA.partition(" | ")

    subprocess.run(
        ["bash", "-o", "pipefail", "-c", decoding], input=base64.b64encode(user_data), cwd=tmp_path, check=True
    )

    assert (tmp_path / "user-data").read_bytes() == USER_DATA
