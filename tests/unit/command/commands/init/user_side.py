"""The terminal and the folder in which a user runs ``etcd-aws init``."""

import io
import json
from pathlib import Path

from lab.paths import ROOT


def make_clone():
    """Make the current folder look like a clone without settings, and return the content of its cdk.json."""
    Path("infra/etcd_aws_cdk").mkdir(parents=True)
    config = json.loads((ROOT / "cdk.json").read_text())
    config["context"] = {key: value for key, value in config["context"].items() if not key.startswith("etcd:")}
    Path("cdk.json").write_text(json.dumps(config))
    return config


def answers(monkeypatch, *lines):
    """Give the command a terminal on which the user types these lines."""
    terminal = io.StringIO("".join(f"{line}\n" for line in lines))
    terminal.isatty = lambda: True
    monkeypatch.setattr("sys.stdin", terminal)


def written():
    """Return the settings that the command has written outside a clone."""
    return json.loads(Path("etcd.json").read_text())
