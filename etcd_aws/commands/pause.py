"""``etcd-aws pause`` and ``etcd-aws resume``."""

from argparse import Namespace

from boto3.session import Session

from ..client.pause import pause, resume
from ..console import say
from ..subcommand import CLUSTER, command, option


@command(
    "pause",
    "stop the controller from changing members for some time, for example while you test a disk",
    CLUSTER,
    option("--for", required=True, dest="lasts", metavar="TIME", help="duration, such as 30m; at most 4h"),
    option("--reason", required=True, help="why you pause; shown in the status"),
    examples=['orders --for 2h --reason "disk test"'],
)
def pause_command(session: Session, options: Namespace) -> None:
    say(pause(session, options.cluster, options.lasts, options.reason, options.clock))


@command("resume", "end a pause", CLUSTER)
def resume_command(session: Session, options: Namespace) -> None:
    say(resume(session, options.cluster, options.clock))
