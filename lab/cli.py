"""The lab's command line: ``python -m lab``."""

from __future__ import annotations

import argparse
import os
import random
import shlex
import shutil
import signal
import sys
import time
from pathlib import Path
from typing import TYPE_CHECKING, Final

from etcd_aws.__main__ import main as etcd_aws
from etcd_aws_cdk.settings.clusters import clusters_from_context
from etcd_aws_cdk.settings.model import MAX_MEMBERS, SettingsError
from lab.deployment import aws_environment
from lab.environment import isolated
from lab.lab import Lab
from lab.paths import DEFAULT_DIRECTORY, LabError
from lab.setup import remove_old_builds

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

_SETTLE_S: Final = 300.0
_POLL_S: Final = 0.2
_PRACTISE: Final = """
Practise a restore before you need one, with the command that operates a cluster on AWS:

  eval "$(.venv/bin/python -m lab env)"     # from now on, this shell uses the lab in place of AWS
  python -m lab etcdctl put greeting hello
  etcd-aws backup {cluster}
  python -m lab etcdctl del greeting
  etcd-aws restore {cluster}
  python -m lab etcdctl get greeting        # it is back
"""


def main(arguments: Sequence[str] | None = None) -> int:
    """Run one command. Return 0, or 1 after an error. ``status`` has the exit codes of ``etcd-aws``."""
    options = _parser().parse_args(arguments)
    options.shell = dict(os.environ)  # before Lab() changes it
    lab = Lab(options.dir, etcd=getattr(options, "etcd", None), detached=True)
    commands = {
        "up": up,
        "status": status,
        "kill": kill,
        "refresh": refresh,
        "scale": scale,
        "down": down,
        "logs": logs,
        "etcdctl": etcdctl,
        "env": env,
    }
    try:
        return commands[options.command](lab, options) or 0
    except LabError as error:
        print(f"lab: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130


def up(lab: Lab, options: argparse.Namespace) -> None:
    """Start, deploy, and wait for the cluster. Ctrl-C leaves nothing of a lab that did not run before."""
    context = _context(options.context)
    was_running = lab.is_running
    try:
        _deploy(lab, context)
    except KeyboardInterrupt:
        if not was_running:
            signal.signal(signal.SIGINT, signal.SIG_IGN)  # a second Ctrl-C would leave processes
            print("\nlab: stopping everything", file=sys.stderr)
            down(lab, argparse.Namespace(destroy=False))
        raise
    status(lab, options)
    print(_PRACTISE.format(cluster=lab.state.cluster))


def _deploy(lab: Lab, context: dict[str, str]) -> None:
    began = time.monotonic()
    _say(began, "starting the local AWS")
    lab.start()
    _say(began, f"the local AWS answers at {lab.state.aws_endpoint}")
    lab.deploy(context, lambda text: _say(began, text), cdk_cli=True)
    _say(began, "the stack is deployed; its instances form a cluster")
    lab.wait_in_service(lab.group()["DesiredCapacity"], _SETTLE_S)
    _say(began, "all instances are InService\n")


def _context(given: Sequence[str]) -> dict[str, str]:
    """Read the settings of the command line, so that a bad one is refused before anything starts."""
    without_value = [each for each in given if "=" not in each]
    if without_value:
        raise LabError(f"-c {without_value[0]}: expected KEY=VALUE, such as etcd:size=5")
    context = dict(each.split("=", 1) for each in given)
    try:
        clusters_from_context(context)
    except SettingsError as error:
        raise LabError(str(error)) from error
    return context


def status(lab: Lab, options: argparse.Namespace) -> int:
    """Run ``etcd-aws status`` on the lab's cluster."""
    print(f"local AWS: {lab.state.aws_endpoint}   files: {lab.directory}\n", flush=True)
    os.environ.update(aws_environment(lab.state.aws_endpoint))
    return etcd_aws(["status", lab.state.cluster, *(["--watch"] if getattr(options, "watch", False) else [])])


def kill(lab: Lab, options: argparse.Namespace) -> None:
    """Cut the power of a host, and follow how the group heals."""
    serving = [each for each, state in lab.instances().items() if state == "InService"]
    if options.instance != "random" and options.instance not in lab.instances():
        raise LabError(f"instance {options.instance} is not one of {', '.join(lab.instances())}")
    if not serving:
        raise LabError("no instance is InService")
    instance_id = random.choice(serving) if options.instance == "random" else options.instance  # noqa: S311  # no secret
    began, after = time.monotonic(), lab.newest_transition()
    lab.kill(instance_id)
    _say(began, f"cut the power of {instance_id}")
    desired = lab.group()["DesiredCapacity"]
    _follow(
        lab, began, after, lambda: instance_id not in lab.instances() and _settled(lab, desired), "the group to heal"
    )


def refresh(lab: Lab, _options: argparse.Namespace) -> None:
    """Replace all instances, and follow it."""
    began, after = time.monotonic(), lab.newest_transition()
    _say(began, f"instance refresh {lab.refresh()} begins")
    _follow(
        lab,
        began,
        after,
        lambda: lab.refresh_status()[0] not in {"Pending", "InProgress"},
        "the instance refresh to end",
    )
    _say(began, "instance refresh: {} ({} %)".format(*lab.refresh_status()))


def scale(lab: Lab, options: argparse.Namespace) -> None:
    """Grow or shrink the group, and follow it.

    Raises:
        LabError: the stack's group could not have this size.
    """
    if options.count not in range(MAX_MEMBERS + 1):
        raise LabError(f"got {options.count} instances, expected 0 to {MAX_MEMBERS}")
    began, after = time.monotonic(), lab.newest_transition()
    lab.scale(options.count)
    _follow(lab, began, after, lambda: _settled(lab, options.count), f"{options.count} instances InService")


def down(lab: Lab, options: argparse.Namespace) -> None:
    """Stop everything, and delete the instances' disks; with --destroy the stack is destroyed first."""
    if options.destroy:
        lab.destroy()
    lab.down()
    for disks in ("instances", "client"):
        shutil.rmtree(lab.directory / disks, ignore_errors=True)
    remove_old_builds()


def env(lab: Lab, options: argparse.Namespace) -> None:
    """Print the commands with which a shell uses the lab in place of AWS."""
    shell: dict[str, str] = options.shell
    kept = isolated(shell)
    changed = {name: value for name, value in kept.items() if shell.get(name) != value}
    programs = f"{Path(sys.executable).parent}{os.pathsep}{shell.get('PATH', os.defpath)}"
    exported = {**changed, **aws_environment(lab.state.aws_endpoint), "PATH": programs}

    for name in sorted(shell.keys() - kept.keys()):
        print(f"unset {shlex.quote(name)}")
    for name, value in exported.items():
        print(f"export {name}={shlex.quote(value)}")


def logs(lab: Lab, options: argparse.Namespace) -> None:
    """Show the controller's log, or an instance's."""
    if options.instance is None:
        print("\n".join(lab.function_log()))
        return
    for name in ("agent", "etcd"):
        path = lab.folder(options.instance) / f"{name}.log"
        print(f"== {path}\n{path.read_text(encoding='utf-8', errors='replace') if path.exists() else '(none)'}")


def etcdctl(lab: Lab, options: argparse.Namespace) -> None:
    """Run etcdctl as a client of the cluster."""
    print(lab.etcdctl.run(*options.arguments), end="")


def _follow(lab: Lab, began: float, after: int, done: Callable[[], bool], what: str) -> None:
    """Print lifecycle transitions until it is done."""
    deadline = time.monotonic() + _SETTLE_S
    while True:
        is_done = done()
        for each in lab.transitions(after=after):
            after = each["seq"]
            if each["kind"] == "lifecycle":
                _say(began, f"{each['instance']}  {each['to']}", at=each["at"])
        if is_done:
            return
        if time.monotonic() > deadline:
            raise LabError(f"waited {_SETTLE_S:g} s for {what}; now {lab.instances()}")
        time.sleep(_POLL_S)


def _settled(lab: Lab, count: int) -> bool:
    return list(lab.instances().values()) == ["InService"] * count


def _say(began: float, text: str, *, at: float | None = None) -> None:
    print(f"{(time.monotonic() if at is None else at) - began:7.2f} s  {text}", flush=True)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m lab", description=__doc__)
    parser.add_argument("--dir", type=Path, default=DEFAULT_DIRECTORY, help="folder of the lab (default: .cache/lab)")
    commands = parser.add_subparsers(dest="command", required=True)
    start = commands.add_parser("up", help="start the local AWS, deploy, wait for the cluster")
    start.add_argument(
        "--etcd", type=Path, help="an etcd binary for all hosts, beside its etcdctl; default: etcd:etcd_version"
    )
    start.add_argument("-c", "--context", action="append", default=[], metavar="KEY=VALUE", help="a setting of the app")
    showing = commands.add_parser("status", help="the same as etcd-aws status")
    showing.add_argument("--watch", action="store_true", help="show it until you press Ctrl-C")
    killing = commands.add_parser("kill", help="cut the power of a host")
    killing.add_argument("instance", help="an instance id, or random")
    commands.add_parser("refresh", help="replace all instances, one by one")
    scaling = commands.add_parser("scale", help="grow or shrink the group")
    scaling.add_argument("count", type=int)
    commands.add_parser("env", help="the variables with which etcd-aws and the AWS CLI use the lab")
    stop = commands.add_parser("down", help="stop everything")
    stop.add_argument("--destroy", action="store_true", help="cdk destroy first")
    show = commands.add_parser("logs", help="the controller's log, or an instance's")
    show.add_argument("instance", nargs="?")
    client = commands.add_parser("etcdctl", help="run etcdctl as a client, for example: etcdctl put greeting hello")
    client.add_argument("arguments", nargs=argparse.REMAINDER)
    return parser
