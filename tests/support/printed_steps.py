"""Follows the steps that ``etcd-aws init`` prints for a stack that exists."""

import json
import re


def follow_steps(output, settings):
    """Make each printed edit to the settings. Yield the command and the edited settings at each deployment."""
    settings = dict(settings)
    for verb, argument in re.findall(r"^ +(Set|Delete|Run) (.*)$", output, re.MULTILINE):
        if verb == "Set":
            settings |= json.loads(f"{{{argument}}}")
        elif verb == "Delete":
            del settings[json.loads(argument)]
        else:
            yield argument, dict(settings)
