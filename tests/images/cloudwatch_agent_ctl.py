#!/usr/bin/python3
"""Stands in for ``amazon-cloudwatch-agent-ctl -a append-config -s``, and writes the merged configuration to a file.

Like the real one, it restarts the agent's unit, and refuses configurations that give a key different values:
https://github.com/aws/amazon-cloudwatch-agent/blob/main/translator/jsonconfig/mergeJsonUtil/util.go
"""

import json
import subprocess
import sys
from pathlib import Path


def merge(source, result):
    for key, value in source.items():
        if isinstance(value, dict):
            merge(value, result.setdefault(key, {}))
        elif result.setdefault(key, value) != value:
            sys.exit(f"Different values are specified for {key}")


if __name__ == "__main__":
    folder = Path("/opt/aws/amazon-cloudwatch-agent/etc/amazon-cloudwatch-agent.d")
    folder.mkdir(parents=True, exist_ok=True)
    appended = Path(sys.argv[sys.argv.index("-c") + 1].removeprefix("file:"))
    (folder / f"file_{appended.name}").write_text(appended.read_text())

    merged = {}
    for path in folder.iterdir():
        merge(json.loads(path.read_text()), merged)

    subprocess.run(["systemctl", "daemon-reload"], check=True)
    subprocess.run(["systemctl", "restart", "amazon-cloudwatch-agent.service"], check=True)
    Path("/opt/merging.json").write_text(json.dumps(merged))
    Path("/opt/merging.json").rename("/opt/merged.json")
