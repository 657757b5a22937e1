"""The lab's command line: ``python -m lab``."""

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
from etcd_aws_cdk.settings.model import SettingsError
from etcd_aws_cluster.api.names import MAX_MEMBERS
from lab.deployment import aws_environment
from lab.environment import isolated
from lab.lab import Lab
from lab.paths import DEFAULT_DIRECTORY, LabError
from lab.progress_log import ProgressLog
from lab.setup import remove_old_builds

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

_TIMEOUT_S: Final = 300.0
_POLL_S: Final = 0.2
_TIME_WIDTH: Final = 7


def main(arguments: Sequence[str] | None = None) -> int:
    """Run one command. Return 0, or 1 after an error. ``status`` has the exit codes of ``etcd-aws``."""
    options = _parser().parse_args(arguments)
    options.shell_environment = dict(os.environ)  # Lab() removes the AWS variables
    lab = Lab(options.dir, etcd=options.etcd, detached=True)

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
    """Start the lab, deploy the stack, and wait for the cluster. Ctrl-C stops the lab, unless it was running before."""
    context = _parse_context(options.context)
    was_running = lab.is_running
    try:
        _deploy(lab, context)
    except KeyboardInterrupt:
        if not was_running:
            signal.signal(signal.SIGINT, signal.SIG_IGN)  # a second Ctrl-C would leave processes behind
            print("\nlab: stopping everything", file=sys.stderr)
            down(lab, argparse.Namespace(destroy=False))
        raise

    status(lab, options)
    print("\nTo break and repair a cluster, follow docs/tutorial.md. To stop the lab, run `make lab-down`.")


def _deploy(lab: Lab, context: dict[str, str]) -> None:
    progress = ProgressLog(_TIME_WIDTH)
    progress.say("starting the local AWS")
    lab.start()
    progress.say(f"the local AWS is listening at {lab.state.aws_endpoint}")

    lab.deploy(context, progress.say, cdk_cli=True)
    progress.say("the stack is deployed; its instances form a cluster")

    lab.wait_in_service(lab.group()["DesiredCapacity"], _TIMEOUT_S)
    progress.say("all instances are InService\n")


def _parse_context(arguments: Sequence[str]) -> dict[str, str]:
    """Parse and validate the ``-c`` arguments, so that a bad setting is refused before anything starts."""
    context = {}
    for argument in arguments:
        if "=" not in argument:
            raise LabError(f"-c {argument}: expected KEY=VALUE, such as etcd:size=5")
        key, value = argument.split("=", 1)
        context[key] = value

    try:
        clusters_from_context(context)
    except SettingsError as error:
        raise LabError(str(error)) from error
    return context


def status(lab: Lab, options: argparse.Namespace) -> int:
    """Run ``etcd-aws status`` on the lab's cluster."""
    print(f"local AWS: {lab.state.aws_endpoint}   files: {lab.directory}\n", flush=True)
    os.environ.update(aws_environment(lab.state.aws_endpoint))

    arguments = ["status", lab.state.cluster]
    if options.watch:
        arguments.append("--watch")
    return etcd_aws(arguments)


def kill(lab: Lab, options: argparse.Namespace) -> None:
    """Cut the power of a host, and show how the group replaces it."""
    instance_id = _select_instance(lab, options.instance)
    follower = _GroupFollower(lab)
    lab.kill(instance_id)
    follower.progress.say(f"cut the power of {instance_id}")

    size = lab.group()["DesiredCapacity"]
    follower.follow_until(lambda: instance_id not in lab.instances() and _is_settled(lab, size), "the group to heal")


def _select_instance(lab: Lab, selection: str) -> str:
    """Return the instance that the user has named, or for ``random`` one that is in service."""
    states = lab.instances()
    if selection != "random" and selection not in states:
        raise LabError(f"instance {selection} is not one of {', '.join(states)}")

    in_service = [instance_id for instance_id, state in states.items() if state == "InService"]
    if not in_service:
        raise LabError("no instance is InService")
    return random.choice(in_service) if selection == "random" else selection  # noqa: S311  # not for security


def refresh(lab: Lab, _options: argparse.Namespace) -> None:
    """Replace all instances, and show the progress."""

    def has_ended() -> bool:
        current_status, _ = lab.refresh_status()
        return current_status not in {"Pending", "InProgress"}

    follower = _GroupFollower(lab)
    refresh_id = lab.refresh()
    follower.progress.say(f"instance refresh {refresh_id} begins")
    follower.follow_until(has_ended, "the instance refresh to end")

    final_status, percentage = lab.refresh_status()
    follower.progress.say(f"instance refresh: {final_status} ({percentage} %)")


def scale(lab: Lab, options: argparse.Namespace) -> None:
    """Grow or shrink the group, and show the progress.

    Raises:
        LabError: The stack does not allow this size.
    """
    if not 0 <= options.count <= MAX_MEMBERS:
        raise LabError(f"got {options.count} instances, expected 0 to {MAX_MEMBERS}")

    follower = _GroupFollower(lab)
    lab.scale(options.count)
    follower.follow_until(lambda: _is_settled(lab, options.count), f"{options.count} instances InService")


def down(lab: Lab, options: argparse.Namespace) -> None:
    """Stop the lab, and delete the instances' disks. With ``--destroy``, destroy the stack first."""
    if options.destroy:
        lab.destroy()
    lab.down()

    for folder in ("instances", "client"):
        shutil.rmtree(lab.directory / folder, ignore_errors=True)
    remove_old_builds()


def env(lab: Lab, options: argparse.Namespace) -> None:
    """Print the commands that make a shell use the lab instead of AWS."""
    original: dict[str, str] = options.shell_environment
    without_aws = isolated(original)
    changed = {name: value for name, value in without_aws.items() if original.get(name) != value}
    path = os.pathsep.join([str(Path(sys.executable).parent), original.get("PATH", os.defpath)])
    exported = {**changed, **aws_environment(lab.state.aws_endpoint), "PATH": path}

    for name in sorted(original.keys() - without_aws.keys()):
        print(f"unset {shlex.quote(name)}")
    for name, value in exported.items():
        print(f"export {name}={shlex.quote(value)}")


def logs(lab: Lab, options: argparse.Namespace) -> None:
    """Show the controller's log, or the logs of an instance."""
    if options.instance is None:
        print("\n".join(lab.function_log()))
        return

    for program in ("agent", "etcd"):
        path = lab.folder(options.instance) / f"{program}.log"
        content = path.read_text(encoding="utf-8", errors="replace") if path.exists() else "(none)"
        print(f"== {path}\n{content}")


def etcdctl(lab: Lab, options: argparse.Namespace) -> None:
    """Run etcdctl as a client of the cluster."""
    print(lab.etcdctl.run(*options.arguments), end="")


class _GroupFollower:
    """Prints the lifecycle transitions that happen after it was created."""

    def __init__(self, lab: Lab) -> None:
        self.progress = ProgressLog(_TIME_WIDTH)
        self._lab = lab
        self._last_sequence_number = lab.newest_transition()

    def follow_until(self, condition: Callable[[], bool], description: str) -> None:
        """Print transitions until a condition holds. Raise a LabError after the timeout."""
        deadline = time.monotonic() + _TIMEOUT_S
        while True:
            is_done = condition()  # checked first, so that the transition that fulfils it is still printed
            self._print_new_transitions()
            if is_done:
                return
            if time.monotonic() > deadline:
                raise LabError(f"waited {_TIMEOUT_S:g} s for {description}; the instances are {self._lab.instances()}")
            time.sleep(_POLL_S)

    def _print_new_transitions(self) -> None:
        for transition in self._lab.transitions(after=self._last_sequence_number):
            self._last_sequence_number = transition["seq"]
            if transition["kind"] == "lifecycle":
                self.progress.say(f"{transition['instance']}  {transition['to']}", at=transition["at"])


def _is_settled(lab: Lab, size: int) -> bool:
    """Whether the group has exactly this many instances, and all of them are in service."""
    states = lab.instances().values()
    return len(states) == size and all(state == "InService" for state in states)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m lab", description=__doc__)
    parser.add_argument("--dir", type=Path, default=DEFAULT_DIRECTORY, help="the lab's folder (default: .cache/lab)")
    parser.set_defaults(etcd=None, watch=False)  # for the commands without these options
    commands = parser.add_subparsers(dest="command", required=True)

    up_parser = commands.add_parser("up", help="start the local AWS, deploy the stack, and wait for the cluster")
    up_parser.add_argument(
        "--etcd", type=Path, help="an etcd binary for all hosts, with etcdctl beside it (default: etcd:etcd_version)"
    )
    up_parser.add_argument("-c", "--context", action="append", default=[], metavar="KEY=VALUE", help="change a setting")

    status_parser = commands.add_parser("status", help="run etcd-aws status")
    status_parser.add_argument("--watch", action="store_true", help="update the status until you press Ctrl-C")

    kill_parser = commands.add_parser("kill", help="cut the power of a host")
    kill_parser.add_argument("instance", help="an instance id, or random")

    commands.add_parser("refresh", help="replace all instances, one by one")

    scale_parser = commands.add_parser("scale", help="grow or shrink the group")
    scale_parser.add_argument("count", type=int)

    commands.add_parser("env", help="print the variables that make etcd-aws and the AWS CLI use the lab")

    down_parser = commands.add_parser("down", help="stop the lab")
    down_parser.add_argument("--destroy", action="store_true", help="run cdk destroy first")

    logs_parser = commands.add_parser("logs", help="show the controller's log, or the logs of an instance")
    logs_parser.add_argument("instance", nargs="?")

    etcdctl_parser = commands.add_parser("etcdctl", help="run etcdctl as a client, such as: etcdctl put greeting hello")
    etcdctl_parser.add_argument("arguments", nargs=argparse.REMAINDER)
    return parser
