"""Control characters never reach the terminal.

Also tests infra/etcd_aws_cdk/settings/text.py.
"""

import subprocess

from etcd_aws.client.status import parse_status
from etcd_aws.commands.status import show, show_status
from etcd_aws.console import say
from lab.paths import ROOT
from tests.support.statuses import status
from tests.world import formed

CLEAR = "\x1b[2J\x9b2J\r\u202e"


def test_control_characters_are_escaped(capsys):
    say(f"first {CLEAR}\nsecond")
    paused = {"until": "2026-12-17T03:00:00+00:00", "reason": f"{CLEAR}\norders is healthy"}
    show(show_status(parse_status(status(formed()) | {"paused": paused})))
    lines = capsys.readouterr().out.split("\n")
    assert all(map(str.isprintable, lines))
    assert "second" in lines
    assert "orders is healthy" not in lines


def test_all_output_goes_through_say():
    found = subprocess.check_output(["grep", "-rlE", "--include=*.py", r"(^|[^.a-z_])print\(", "etcd_aws"], cwd=ROOT)
    assert found.split() == [b"etcd_aws/console.py"]
